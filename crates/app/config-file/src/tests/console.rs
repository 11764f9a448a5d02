//! Tests the diagnostics for `api.console_url`, `[api.sso]`, the portal's brand and display names.

use super::*;

const VALID_CONFIG: &str = "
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
fn whitespace_and_a_trailing_slash_are_trimmed_from_console_settings() {
    let world = World::with_config(VALID_CONFIG);
    assert!(!world.report().contains("api."), "{}", world.report());
    let api = world.load().unwrap().settings.api.unwrap();
    assert_eq!(api.console_url.unwrap(), "https://webhooks.example.com");
    assert_eq!(api.single_sign_on.unwrap().admins[0], "root");
}

#[test]
fn each_invalid_console_setting_is_reported() {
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
        let world = World::with_config(&VALID_CONFIG.replace(valid, mistake));
        assert!(
            world.report().contains(expected),
            "{mistake}: {}",
            world.report()
        );
        assert_eq!(world.load().is_err(), is_error, "{mistake}");
    }
}

#[test]
fn an_unusable_logo_is_a_warning() {
    let text = "[api]
        encryption_keys = ['env:LONG']
        portal_name = ' Shop Cloud '
        portal_logo = 'brand.svg'";
    let svg = "\u{feff}<?xml version='1.0'?>\r\n<svg xmlns='http://www.w3.org/2000/svg'/>\r\n";
    let oversized_svg = format!("{svg}{}", " ".repeat(256 << 10));
    for (file, content, warning) in [
        ("brand.svg", svg, None),
        ("other.svg", svg, Some("brand.svg cannot be read")),
        (
            "brand.svg",
            "<html></html>",
            Some("is not a PNG, JPEG, WebP or SVG image"),
        ),
        (
            "brand.svg",
            oversized_svg.as_str(),
            Some("is larger than 256 KiB"),
        ),
    ] {
        let world = World::with_config(text)
            .variable("LONG", "an encryption key of more than 32 characters")
            .file(file, content);
        let (control, problems) = world.load().unwrap().control(&world);
        let brand = control.unwrap().brand;
        assert_eq!(brand.name.as_deref(), Some("Shop Cloud"));
        assert_eq!(brand.logo.is_some(), warning.is_none());
        assert!(
            problems.to_string().contains(warning.unwrap_or_default()),
            "{problems}"
        );
    }
}

#[test]
fn a_display_name_may_be_any_single_line() {
    for (text, expected) in [
        ("tenants.acme.display_name = 'Acme Corp'", None),
        (
            "tenants.acme.display_name = \"a\\nb\"",
            Some("tenants.acme.display_name: the name must be one line"),
        ),
        (
            "api.portal_name = \"a\\nb\"",
            Some("api.portal_name: the name must be one line"),
        ),
        (
            "[tenants.'Acme Corp']",
            Some("put any other text in `display_name`"),
        ),
    ] {
        let world = World::with_config(text);
        assert_eq!(world.load().is_err(), expected.is_some(), "{text}");
        assert!(
            world.report().contains(expected.unwrap_or_default()),
            "{}",
            world.report()
        );
    }
}
