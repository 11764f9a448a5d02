//! Tests service files.

use std::io;
use std::path::Path;

use hookgate_config::secret::Environment;

use crate::settings::format_host;
use crate::{DatabaseSettings, UrlError};

const FILES: [(&str, &str); 3] = [
    (
        "/home/.pg_service.conf",
        "[shopping]\nhost=wrong\n[shop]\r\n # A comment\r\n host=home \r\nhost=second\nport=7\nuser=u\n\
         password=a%41&b=c\n\n[broken]\npassword hunter2\n[nested]\nservice=shop\ndbname=wrong\n",
    ),
    ("/named.conf", "[shop]\nhost=named\n"),
    (
        "/system/pg_service.conf",
        "[shop]\nhost=wrong\n[shared]\nhost=system\n",
    ),
];

/// An environment with [`FILES`] and this value of `PGSERVICEFILE`.
struct Machine(&'static str);

impl Environment for Machine {
    fn variable(&self, name: &str) -> Option<Vec<u8>> {
        match name {
            "HOME" => Some("/home".into()),
            "PGSERVICEFILE" => Some(self.0.into()),
            "PGPASSWORD" => Some("variable".into()),
            "PGSYSCONFDIR" => Some("/system".into()),
            _ => None,
        }
    }

    fn file(&self, path: &Path) -> io::Result<Vec<u8>> {
        let matching_file = FILES.into_iter().find(|(name, _)| Path::new(name) == path);
        let (_, text) = matching_file.ok_or(io::ErrorKind::NotFound)?;
        Ok(text.into())
    }
}

fn parse(url: &str, file: &'static str) -> Result<DatabaseSettings, UrlError> {
    DatabaseSettings::parse(url, Path::new(""), &Machine(file))
}

#[test]
fn a_service_supplies_the_parameters_that_the_url_lacks() {
    for (url, file, expected) in [
        ("postgres://?service=shop", "", "home:7"),
        ("postgres://own?service=shop", "", "own:7"),
        ("postgres://?port=8&service=shop", "", "home:8"),
        ("postgres://?service=shop", "/named.conf", "named:5432"),
        ("postgres://?service=shared", "", "system:5432"),
    ] {
        assert_eq!(
            format_host(&parse(url, file).unwrap().hosts[0]),
            expected,
            "{url}"
        );
    }
    let settings = parse("postgres://v@?service=shop", "").unwrap();
    let host = &settings.hosts[0];
    assert_eq!((host.get_user(), host.get_dbname()), (Some("v"), None));
    assert_eq!(host.get_password().unwrap(), b"a%41&b=c");
    assert!(!settings.has_password());
}

#[test]
fn an_unusable_service_is_reported_without_its_password() {
    for (name, file, expected) in [
        (
            "none",
            "",
            "not defined in /home/.pg_service.conf or /system/",
        ),
        ("broken", "", "line 12 does not have the form"),
        ("nested", "", "names another service"),
        ("shared", "/missing.conf", "file /missing.conf"),
    ] {
        let error = parse(&format!("postgres://?service={name}"), file);
        let message = error.unwrap_err().to_string();
        assert!(
            message.contains(expected) && !message.contains("hunter2"),
            "{message}"
        );
    }
}

#[test]
fn the_password_of_a_service_takes_precedence_over_the_variable() {
    for (service, expected) in [("shop", "a%41&b=c"), ("shared", "variable")] {
        let mut settings = parse(&format!("postgres://?service={service}"), "").unwrap();
        settings.read_password_variable(&Machine(""));
        assert_eq!(settings.hosts[0].get_password(), Some(expected.as_bytes()));
    }
}
