//! Tests the template engine in the sandbox.

#[path = "../../../crates/plugin/template/tests/tables/check.rs"]
mod tables;

use hookgate_providers::transforms::loader;
use hookgate_template::program::{Program, TransformSource};
use hookgate_template::{Format, InputEvent};

#[test]
fn the_template_sandbox_gives_the_results_in_the_test_tables() {
    let sandbox = loader(None, false);
    tables::assert_results(|source| sandbox.template(source, Format::Json));
}

#[test]
fn the_sandbox_has_fuel_for_a_long_loop() {
    let source = "{% for i in range(20000) %}{% if i + 1 == 20000 %}{{ i }}{% endif %}{% endfor %}";
    let template = loader(None, false).template(source, Format::Json);
    let items = template.run(&InputEvent::default().into()).unwrap();
    assert_eq!(items[0].body, &b"19999"[..]);
}

#[test]
fn redact_keeps_the_other_bytes_in_any_charset() {
    let options = r#"{"fields": ["é"], "replacement": ""}"#;
    let redact = loader(None, false)
        .transform(TransformSource::BuiltIn("redact"), options.into())
        .unwrap();
    for (content_type, body, expected) in [
        (
            "application/json; charset=latin1",
            &b"{\"\xe9\":1, \"a\":\"\xe1\"}"[..],
            &b"{\"\xe9\":\"\", \"a\":\"\xe1\"}"[..],
        ),
        (
            "application/json",
            b"\xff\xfe{\0\"\0\xe9\0\"\0:\x001\0}\0",
            b"\xff\xfe{\0\"\0\xe9\0\"\0:\0\"\0\"\0}\0",
        ),
        (
            hookgate_template::FORM,
            b"a=%e1%20&%C3%A9=1&b",
            b"a=%e1%20&%C3%A9=&b",
        ),
    ] {
        let event = InputEvent {
            content_type: Some(content_type.into()),
            body: body.into(),
            ..InputEvent::default()
        };
        assert_eq!(redact.program.run(&event.into()).unwrap()[0].body, expected);
    }
}
