//! Tests how submitted values change an object's settings.

use super::*;

fn submit(inputs: impl Into<Vec<Input>>, settings: &Value, form: &str) -> Result<Value> {
    apply(
        &[Section::open(inputs)],
        settings,
        &Fields::parse(form.as_bytes()),
    )
}

fn input(path: &str, kind: InputKind) -> Input {
    Input::new(&path.split('.').collect::<Vec<_>>(), "", kind)
}

fn inputs() -> Vec<Input> {
    vec![
        input("options.prefix", InputKind::Exact),
        input("options.signed", InputKind::Exact),
        input("options.empty", InputKind::Exact),
        input("search", InputKind::List),
        input("statuses", InputKind::Statuses),
        input("headers", InputKind::Headers),
        input("rate", InputKind::Number),
        input("is_on", InputKind::Switch),
        input("bodies", InputKind::Select(&["true", "false"])),
    ]
}

#[test]
fn submitting_a_form_as_it_is_shown_changes_nothing() {
    let settings = json!({
        "options": { "prefix": "HMAC ", "signed": "{id}\n{body}", "empty": "", "other": "x" },
        "search": ["/a,b", "/c"], "statuses": [409, "5xx"], "headers": { "a": "1", "b": "x: y" },
        "rate": 5, "is_on": false, "bodies": false, "without_input": [],
    });
    let pairs = inputs().into_iter().map(|input| {
        (
            input.name(),
            input
                .display_values(&settings)
                .concat()
                .replace('\n', "\r\n"),
        )
    });
    let form = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(pairs)
        .finish();
    assert_eq!(submit(inputs(), &settings, &form).unwrap(), settings);
}

#[test]
fn values_are_read_as_people_paste_them_and_empty_ones_remove_their_setting() {
    let form = "options.prefix=%EF%BB%BF+v1%3D+&options.signed=\"a\\n\"&statuses=409,+4xx,&headers=A:1%0D%0A%0D%0A+B+:+2&rate=+7&is_on=on&bodies=false";
    let settings = submit(inputs(), &json!({}), form).unwrap();
    assert_eq!(
        settings,
        json!({ "options": { "prefix": "v1=", "signed": "a\n" }, "statuses": [409, "4xx"], "headers": { "A": "1", "B": "2" }, "rate": 7, "is_on": true, "bodies": false })
    );
    assert_eq!(submit(inputs(), &settings, "").unwrap(), json!({}));
    for (form, field) in [("rate=1.5", "rate"), ("headers=token", "headers")] {
        assert_eq!(
            submit(inputs(), &settings, form).unwrap_err().errors[0].field,
            field
        );
    }
}

#[test]
fn a_stored_secret_is_kept_unless_it_is_replaced_or_removed() {
    let first_secret = json!({ "stored": "1" });
    let second_secret = json!({ "stored": "2" });
    let secret_list_inputs = || {
        [input(
            "s",
            InputKind::Secret(SecretInput {
                is_list: true,
                ..SecretInput::default()
            }),
        )]
    };
    for (form, expected) in [
        ("", json!([first_secret, second_secret])),
        ("s=new", json!(["new"])),
        (
            "s=new&s:stored=all",
            json!(["new", first_secret, second_secret]),
        ),
        ("s:stored=newest", json!([first_secret])),
        ("s:stored=none", Value::Null),
    ] {
        assert_eq!(
            submit(
                secret_list_inputs(),
                &json!({ "s": [first_secret, second_secret] }),
                form
            )
            .unwrap()["s"],
            expected,
            "{form}"
        );
    }

    let headers = || {
        [
            input("h.a", InputKind::Secret(SecretInput::default())),
            input("h", InputKind::SecretHeaders),
        ]
    };
    for (form, expected) in [
        ("", json!({ "a": first_secret })),
        ("h=b:new", json!({ "a": first_secret, "b": "new" })),
        ("h=A:new", json!({ "A": "new" })),
        ("h.a=new", json!({ "a": "new" })),
        ("h.a:stored=none", Value::Null),
    ] {
        assert_eq!(
            submit(headers(), &json!({ "h": { "a": first_secret } }), form).unwrap()["h"],
            expected,
            "{form}"
        );
    }
}

#[test]
fn a_template_keeps_its_line_breaks_until_it_is_changed() {
    let inputs = || {
        [
            input("t.body", InputKind::Multiline),
            input("o", InputKind::Json),
        ]
    };
    let settings = json!({ "t": { "body": "\na\r\nb\n", "other": 1 }, "o": { "a": [1] } });
    assert_eq!(
        submit(inputs(), &settings, "t.body=a%0D%0Ab%0D%0A&o={\"a\":[1]}").unwrap(),
        settings
    );
    assert_eq!(
        submit(inputs(), &settings, "t.body=a%0D%0Ac").unwrap(),
        json!({ "t": { "body": "a\nc", "other": 1 } })
    );
    assert_eq!(
        submit(inputs(), &settings, "o=[]").unwrap_err().errors[0].field,
        "o"
    );
}

#[test]
fn a_rate_is_stored_as_a_number_where_possible() {
    for (form, rate) in [("rate=7", json!(7)), ("rate=30/m", json!("30/m"))] {
        let inputs = vec![Input::new(&["rate"], "Rate", InputKind::Rate)];
        assert_eq!(submit(inputs, &json!({}), form).unwrap()["rate"], rate);
    }
}

#[test]
fn a_table_is_removed_when_its_inputs_are_cleared() {
    let inputs = || {
        [
            input("t.url", InputKind::Text),
            input("t.scopes", InputKind::List),
            input("t.is_on", InputKind::Switch),
        ]
    };
    let settings = json!({ "t": { "url": "a", "scopes": [], "is_on": false } });
    assert_eq!(submit(inputs(), &settings, "t.url=a").unwrap(), settings);
    assert_eq!(submit(inputs(), &settings, "").unwrap(), json!({}));
}
