//! Tests the diagnostics for `api.console_url` and `[api.sso]`.

use super::*;

const VALID: &str = "
    [history]
    [api]
    encryption_keys = ['env:GOOD']
    console_url = ' https://webhooks.example.com/ '
    [api.sso]
    header = ' X-User '
    proxies = [' 127.0.0.1 ', '10.0.0.0/28']
    admins = [' root ', '*@example.com']
";

#[test]
fn blanks_and_a_trailing_slash_are_removed() {
    let world = World::with_config(VALID);
    assert!(!world.report().contains("api."), "{}", world.report());
    let api = world.load().unwrap().settings.api.unwrap();
    assert_eq!(api.console_url.unwrap(), "https://webhooks.example.com");
    assert_eq!(api.single_sign_on.unwrap().admins[0], "root");
}

#[test]
fn each_mistake_is_named() {
    for (valid, mistake, is_error, expected) in [
        (
            ".com/ ",
            ".com/console",
            true,
            "api.console_url: the value is not an http:// or https:// URL without a path",
        ),
        (
            "https",
            "http",
            false,
            "api.console_url: the portal's links, sessions and secrets are sent without encryption",
        ),
        (
            "X-User",
            "X-User:",
            true,
            "api.sso.header: the name of a header is required",
        ),
        (
            "10.0.0.0/28",
            "proxy",
            true,
            "api.sso.proxies: \"proxy\" is not an IP address",
        ),
        (
            "10.0.0.0/28",
            "::/0",
            true,
            "would let every client choose its user",
        ),
        (
            "proxies",
            "#",
            true,
            "api.sso.proxies: this key is required",
        ),
        (
            "127.0.0.1",
            "10.0.1.1",
            false,
            "api.sso.proxies: none of these addresses can connect",
        ),
        ("admins", "#", true, "api.sso.admins: no user has a role"),
        (
            "*@",
            "*",
            true,
            "api.sso.admins: \"*example.com\" matches no user",
        ),
        ("[history]", "", false, "the console cannot show events"),
    ] {
        let world = World::with_config(&VALID.replace(valid, mistake));
        assert!(
            world.report().contains(expected),
            "{mistake}: {}",
            world.report()
        );
        assert_eq!(world.load().is_err(), is_error, "{mistake}");
    }
}
