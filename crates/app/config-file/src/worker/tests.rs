use hookgate_config::document::Shape;
use hookgate_config::problem::Problems;
use hookgate_worker::hosted::WorkerPlan;

use super::loader::Loaded;
use super::sections::WorkerSections;
use super::*;

impl Shape for ParsedSections {
    fn is_table(keys: &[&str]) -> bool {
        file::is_worker_table(keys)
    }
}

const VALID_CONFIG: &str = r#"
[worker]
max_in_flight = 100

[destinations.orders]
url = "http://127.0.0.1:1/"
allow_private = true

[[routes]]
source = "orders"
to = ["orders"]
"#;

/// Loads a configuration from a temporary directory that also contains `files`.
pub(super) fn load_text(
    text: &str,
    files: &[(&str, &str)],
) -> Result<Loaded<WorkerPlan>, Problems> {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in files.iter().chain([&("hookgate.toml", text)]) {
        std::fs::write(directory.path().join(name), text).unwrap();
    }
    Loader::load(&directory.path().join("hookgate.toml"), |file, loader| {
        WorkerSections::new(file, loader.directory, None).build(loader)
    })
}

fn problem_report(loaded: Result<Loaded<WorkerPlan>, Problems>) -> String {
    loaded
        .map_or_else(|problems| problems, |loaded| loaded.problems)
        .to_string()
}

#[test]
fn a_minimal_file_loads_however_an_editor_saved_it() {
    for text in [
        VALID_CONFIG.to_owned(),
        VALID_CONFIG.replace('\n', "\r"),
        format!("\u{feff}{}", VALID_CONFIG.replace('\n', " \r\n")),
    ] {
        let Loaded {
            settings, problems, ..
        } = load_text(&text, &[]).unwrap();
        assert_eq!(problems.iter().count(), 0, "{problems}");
        assert!(
            matches!(settings.parking, ParkingSettings::File(at) if at.is_absolute() && at.ends_with("parking"))
        );
        assert_eq!(settings.limits.max_in_flight, 100);
        assert!(settings.routing.get("orders").is_some());
    }
}

#[test]
fn a_pasted_character_that_breaks_a_line_is_named() {
    for (line, cause) in [
        ("source =\u{a0}\"orders\"", "special space (U+00A0)"),
        ("source\u{a0}= \"orders\"", "special space (U+00A0)"),
        ("source = \"orders\"\u{202f}", "special space (U+202F)"),
        (
            "\u{200b}source = \"orders\"",
            "invisible character (U+200B)",
        ),
        ("source = “orders”", "typographic quote (U+201C)"),
    ] {
        let output = problem_report(load_text(
            &VALID_CONFIG.replace("source = \"orders\"", line),
            &[],
        ));
        assert!(
            output.contains(":10: error") && output.contains(cause),
            "{line}: {output}"
        );
    }
}

#[test]
fn byte_sizes_and_zero_durations_need_no_unit() {
    let text = VALID_CONFIG.replace("[worker]", "[worker]\nmax_bytes = '4096'\ndrain = '0'");
    let limits = load_text(&text, &[]).unwrap().settings.limits;
    assert_eq!((limits.max_bytes, limits.drain.as_nanos()), (4096, 0));
}

#[test]
fn every_error_is_reported_once_with_its_line_and_without_secrets() {
    let text = "[worker]\nmax_bytes = '1MiB'\nvisiblity = '1m'\ndrain = 25\nmax_in_flight = 0\n\
        [destinations.orders]\nurl = 'http://10.0.0.1/hunter2'\nsecrets = 'hunter2'\ntimeout = '13h'\n\
        [destinations.mail]\nsecrets = ['hunter2']\n\
        [[routes]]\nto = ['order']\n[[routes]]\nsorce = 'x'\n";
    let report_text = problem_report(load_text(text, &[]));
    for expected in [
        ":3: error: worker.visiblity: unknown key\n  hint: did you mean `visibility`?",
        ":4: error: worker.drain: 25 has no unit\n  hint: write \"25s\"",
        ":5: error: worker.max_in_flight: the value must be greater than zero",
        ":7: error: destinations.orders.url: 10.0.0.1 is not a public address",
        ":8: error: destinations.orders.secrets: the value is a string, but must be a list",
        ":9: error: destinations.orders.timeout: the value must not exceed 12 hours",
        ":10: error: destinations.mail.url: this key is required",
        ":11: error: destinations.mail.secrets: the value is neither `env:NAME` nor `file:PATH`",
        ":13: error: routes[0].to: there is no destination `order`\n  hint: did you mean `orders`?",
        ":14: error: routes[1].to: this key is required",
        ":15: error: routes[1].sorce: unknown key",
        "11 problems",
    ] {
        assert!(report_text.contains(expected), "{expected}: {report_text}");
    }
    assert!(!report_text.contains("hunter2"), "{report_text}");
}

#[test]
fn settings_that_cannot_work_as_intended_are_reported() {
    for (from, to, expected) in [
        (
            ":1/",
            ":99999/",
            "error: destinations.orders.url: the URL's port must be a number",
        ),
        (
            "http://127.0.0.1:1/",
            "localhost:1",
            "error: destinations.orders.url: the value is not a valid http:// or https:// URL",
        ),
        (
            "[\"orders\"]",
            "[]",
            "error: destinations.orders: no route uses this destination",
        ),
        (
            "[worker]",
            "[worker]\nvisibility = '2s'",
            "error: worker.visibility: the value must be between 3 seconds",
        ),
        (
            "127.0.0.1:1/",
            "a:b@127.0.0.1/",
            "warning: destinations.orders.url: the user name",
        ),
        (
            "127.0.0.1:1/\"\nallow_private = true",
            "LocalHost:1\"",
            "warning: destinations.orders.url: the URL refers to the local host",
        ),
        (
            "true",
            "true\ntimeout = '2h'",
            "warning: destinations.orders.timeout: an event's attempts",
        ),
    ] {
        let report_text = problem_report(load_text(&VALID_CONFIG.replace(from, to), &[]));
        assert!(
            report_text.contains(expected) && report_text.contains("1 problem in"),
            "{expected}: {report_text}"
        );
    }
}

#[test]
fn a_secrets_file_is_read_as_the_gateway_reads_it() {
    let text = VALID_CONFIG.replace("allow_private", "secrets = ['file:key']\nallow_private");
    let report = |secret| problem_report(load_text(&text, &[("key", secret)]));
    assert!(report("sixteen-bytes-ok\r\n").starts_with("no problems"));
    let report_with_bom = report("\u{feff}sixteen-bytes-ok");
    assert!(
        report_with_bom.contains("byte order mark"),
        "{report_with_bom}"
    );
}

const DATABASE_CONFIG: &str = r#"
[worker]
max_in_flight = 100

[databases.shop]
url = "postgres://shop@localhost/shop"

[destinations.orders]
database = "shop"

[[routes]]
to = ["orders"]
"#;

#[test]
fn a_ttl_within_the_redelivery_horizon_is_rejected_with_the_durations() {
    let load_with_extra = |extra: &str| {
        load_text(
            &DATABASE_CONFIG.replace("/shop\"", &format!("/shop\"\n{extra}")),
            &[],
        )
    };
    let page = include_str!("../../../../../docs/guides/postgres.md");
    let documented_error = page
        .split("```")
        .find_map(|block| block.strip_prefix("text\n"));
    let expected = format!(
        ":7: error: databases.shop.processed_ttl: {}",
        documented_error.unwrap()
    );
    let output = problem_report(load_with_extra("processed_ttl = '30days'"));
    assert!(output.contains(&expected), "{output}");
    assert!(load_with_extra("processed_ttl = '81days'").is_err());
    assert!(load_with_extra("processed_ttl = '81days 1s'").is_ok());
    assert!(load_with_extra("processed_ttl = '53days'\n[horizon]\nparking_age = '1day'").is_ok());
}

#[test]
fn a_database_config_error_is_reported_once_without_the_password() {
    let url = "/shop\"";
    let shop_line = "database = \"shop\"";
    let with_extra_line =
        |line: &str, extra: &str| DATABASE_CONFIG.replace(line, &format!("{line}\n{extra}"));
    let as_parking = |text: String| text + "[parking]\ndatabase = 'shop'\n";
    let url_with_password = "postgres://u:hunter2@h/a";
    for (text, expected) in [
        (
            as_parking(DATABASE_CONFIG.replace("shop@", "shop:hunter2@")),
            "databases.shop.url: the URL contains a password",
        ),
        (
            DATABASE_CONFIG.replace("postgres://shop@localhost/shop", "file:quoted"),
            "looks wrong (the value is in quotes",
        ),
        (
            DATABASE_CONFIG.replace(shop_line, "database = 'Shop'"),
            "did you mean `shop`?",
        ),
        (
            DATABASE_CONFIG.replace(shop_line, &format!("database = '{url_with_password}'")),
            "set the URL as `url` in [databases.NAME]",
        ),
        (
            VALID_CONFIG.replace("http://127.0.0.1:1/", url_with_password),
            "orders.url: this is a database URL",
        ),
        (
            VALID_CONFIG.replace("allow_private", "function = 'f'\nallow_private"),
            "orders.function: this key applies only to database destinations",
        ),
        (
            format!("{VALID_CONFIG}[databases.a]\nurl = 'postgres:///a'"),
            "databases.a: this database is not used",
        ),
        (
            with_extra_line(url, "schema = 'a-b'"),
            "schema: the value is not a valid schema name",
        ),
        (
            with_extra_line(url, "max_connections = 0"),
            "max_connections: the value must be greater than zero",
        ),
        (
            with_extra_line(url, "max_connections = 9000000000000"),
            "max_connections: the value must not exceed 10000",
        ),
        (
            with_extra_line(url, "password = 'hunter2'"),
            "password: the value is neither `env:NAME`",
        ),
        (
            with_extra_line(shop_line, "url = 'http://a/'"),
            "orders.url: this key applies only to HTTP",
        ),
        (
            with_extra_line(shop_line, "inbox = false"),
            "inbox: events would be discarded",
        ),
        (
            with_extra_line(shop_line, "function = 'f(event)'"),
            "function: the value is not a valid function name",
        ),
        (
            as_parking(DATABASE_CONFIG.into()) + "path = 'p'",
            "parking.database: this key cannot be combined with `parking.path` or",
        ),
    ] {
        let report_text = problem_report(load_text(
            &text,
            &[("quoted", &format!("\"{url_with_password}\""))],
        ));
        assert!(
            report_text.contains(expected) && report_text.contains("1 problem in"),
            "{expected}: {report_text}"
        );
        assert!(!report_text.contains("hunter2"), "{report_text}");
    }
}

#[test]
fn a_database_url_is_read_from_a_file_however_an_editor_saved_it() {
    let text = DATABASE_CONFIG.replace("postgres://shop@localhost/shop", "file:url")
        + "[parking]\ndatabase = 'shop'";
    let mut expected = DatabaseSettings::from_url("postgres://u:p@h/a").unwrap();
    expected.name = Some("shop".into());
    let load_result = load_text(&text, &[("url", "\u{feff}postgres://u:p@h/a \r\n\r\n")]);
    assert_eq!(
        load_result.unwrap().settings.parking,
        ParkingSettings::Database(expected)
    );
}

#[test]
fn invalid_relay_settings_are_reported() {
    let valid_config = "[outbox]\ndatabase = 'a'\n[databases.a]\nurl = 'postgres://localhost/a'\n\
        [destinations.b]\nqueue = 'https://sqs.eu-west-1.amazonaws.com/1/b.fifo'\n";
    let problems_for = |text: &str| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        relay::load(file.path(), true)
            .err()
            .map(|problems| problems.to_string())
    };
    assert_eq!(
        problems_for(&format!("\u{feff}{}", valid_config.replace('\n', " \r\n"))),
        None
    );
    for (from, to, expected) in [
        (
            "database = 'a'",
            "",
            "the name of the database in [databases]",
        ),
        (
            "database = 'a'",
            "database = 'b'",
            "there is no such database",
        ),
        (
            "[databases",
            "poll = '0'\n[databases",
            "must be between 1 ms and 1 minute",
        ),
        (".fifo", "", "this is not a FIFO queue"),
        (
            "queue",
            "secrets = ['env:A']\nqueue",
            "this key applies only to HTTP destinations, not to queue destinations",
        ),
        (
            "queue",
            "max_concurrent = 1001\nqueue",
            "the value must not exceed 1000",
        ),
        (
            "queue",
            "database = 'a' #",
            "a relay sends only to HTTP and SQS",
        ),
        ("[destinations.b]\nqueue", "#", "add [destinations.NAME]"),
        (
            "[destinations.b]",
            "[[routes]]\n[destinations.b]",
            "routes: unknown key",
        ),
    ] {
        let problems_for = problems_for(&valid_config.replace(from, to)).expect(expected);
        assert!(problems_for.contains(expected), "{problems_for}");
    }
    let problems_for = problem_report(load_text(
        &VALID_CONFIG.replace("allow_private = true", "queue = 'a'"),
        &[],
    ));
    assert!(
        problems_for.contains("not to queue destinations"),
        "{problems_for}"
    );
}

#[test]
fn invalid_merge_settings_are_reported() {
    let problems_for = |keys: &str| {
        let http = "url = \"http://127.0.0.1:1/\"\nallow_private = true";
        problem_report(load_text(
            &VALID_CONFIG.replace(http, keys),
            &[("key", "a-secret")],
        ))
    };
    let gcs_settings = "stage = 'gs://a', access_key = 'a', secret = 'file:key'";
    let valid_config =
        format!("merge = {{ {gcs_settings}, warehouse = ' BigQuery ', table = ' Raw.events ' }}");
    assert!(
        problems_for(&valid_config).starts_with("no problems"),
        "{}",
        problems_for(&valid_config)
    );
    for (keys, expected) in [
        ("", "exactly one merge target is required"),
        (
            "duckdb = 'a', stage = 's3://a'",
            "exactly one merge target is required",
        ),
        ("duckdb = 'a', table = 'a; b'", "not a valid table name"),
        (
            "duckdb = 'a', max_events = 0",
            "must be between 1 and 100000",
        ),
        ("duckdb = 'a', linger = '61s'", "must not exceed 1 minute"),
        (
            "duckdb = 'a', region = 'a'",
            "this key requires `merge.stage`",
        ),
        ("stage = \"s3://a/it's\"", "not a valid bucket URL"),
        ("stage = 's3://a/../b'", "not a valid bucket URL"),
        (
            "stage = 's3://a', endpoint = 'a'",
            "the value is not a valid http:// or https:// URL",
        ),
        ("stage = 's3://a'", "must be \"snowflake\" or"),
        (
            "stage = 's3://a', warehouse = 'bigquery'",
            "starts with gs://",
        ),
        (
            "stage = 'gs://a', warehouse = 'snowflake'",
            "create a Cloud Storage HMAC key",
        ),
        (
            &format!("{gcs_settings}, warehouse = 'bigquery'"),
            "DATASET.NAME",
        ),
    ] {
        let problems_for = problems_for(&format!("merge = {{ {keys} }}"));
        assert!(problems_for.contains(expected), "{keys}: {problems_for}");
    }
    for (key, expected) in [
        ("function = 'a'", "configure two separate destinations"),
        ("max_concurrent = 1", "set `merge.max_events`"),
    ] {
        let problems_for = problems_for(&format!("merge.duckdb = 'a'\n{key}"));
        assert!(problems_for.contains(expected), "{problems_for}");
    }
}
