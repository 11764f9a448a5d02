//! Reads a destination's `headers`, `secret_headers`, `basic_auth` and `oauth2`.

use data_encoding::BASE64;
use hookgate_config::problem::KeyPath;
use hookgate_config::schema::{BasicAuthTable, Destination as Written, OAuth2};
use hookgate_config::secret::{SecretRef, SecretValue};
use hookgate_destinations::address::is_local;
use hookgate_destinations::http::HttpOptions;
use hookgate_destinations::http::oauth2::OAuth2Settings;
use hookgate_destinations::http::transport::check_address;
use hookgate_net::forward::headers::is_reserved;
use http::header::AUTHORIZATION;
use http::{HeaderName, HeaderValue, Uri};
use zeroize::Zeroizing;

use crate::worker::destination::parse_url;
use crate::worker::loader::Loader;

const REQUIRED_MESSAGE: &str = "this key is required";

/// The maximum number of entries in `headers` and `secret_headers` together. Servers commonly accept 100 headers.
const MAX_HEADERS: usize = 100;

/// Adds the destination's headers and credentials to `options`.
pub(super) fn read(
    raw: &Written,
    options: &mut HttpOptions,
    at: impl Fn(&str) -> KeyPath,
    loader: &mut Loader<'_>,
) {
    if raw.headers.len() + raw.secret_headers.len() > MAX_HEADERS {
        return loader.error(
            at("headers"),
            format!("a destination can have at most {MAX_HEADERS} headers"),
        );
    }
    if let Some(basic) = &raw.basic_auth {
        let conflict_message =
            "this key cannot be combined with `oauth2`\nhint: remove one of them";
        loader.reject(
            at("basic_auth"),
            raw.oauth2.is_some().then_some(conflict_message),
        );
        read_basic_auth(basic, options, &at("basic_auth"), loader);
    }
    if let Some(section) = &raw.oauth2 {
        options.oauth2 = read_oauth2(section, raw, &at("oauth2"), loader);
    }
    for (name, value) in &raw.headers {
        let key_path = at("headers").then(name);
        let message = "this value is sent exactly as it is written\n\
            hint: for a credential, use `secret_headers` with a reference such as \"env:NAME\"";
        if SecretRef::parse(value).is_some() {
            loader.mistake(key_path.clone(), message);
        } else if name.eq_ignore_ascii_case("authorization") {
            loader.warn(key_path.clone(), message);
        }
        if has_template_tag(value) {
            let message = "this value is not a template, so its braces would be sent as they are\n\
                hint: only the destination's `template.headers` can depend on the event, and a refetch has fixed headers";
            loader.mistake(key_path.clone(), message);
        }
        if name.eq_ignore_ascii_case("authorization") {
            options.masker.add_secret(value.as_bytes());
        } else if hookgate_mask::is_credential_name(name) {
            options.masker.add_possible_secret(value.as_bytes());
        }
        let add_result = add_header(options, raw, (name, value.as_bytes()), false);
        loader.ok_or_report(&key_path, add_result);
    }
    for (name, secret_ref) in raw
        .template
        .iter()
        .flat_map(|template| &template.secret_fields)
    {
        let value = read_text_secret(
            &at("template").then("secret_fields").then(name),
            Some(secret_ref),
            loader,
        );
        let value = value.as_ref().map_or(&b"***"[..], SecretValue::expose);
        options.masker.add_secret(value);
        let json_string =
            |text: &str| Zeroizing::new(serde_json::to_string(text).unwrap_or_default());
        options.secret_fields.extend([
            ",",
            &json_string(name),
            ":",
            &json_string(&String::from_utf8_lossy(value)),
        ]);
    }
    for (name, secret_ref) in &raw.secret_headers {
        let key_path = at("secret_headers").then(name);
        if let Some(value) = read_text_secret(&key_path, Some(secret_ref), loader) {
            options.masker.add_secret(value.expose());
            options.masker.add_basic_auth(value.expose());
            let add_result = add_header(options, raw, (name, value.expose()), true);
            loader.ok_or_report(&key_path, add_result);
        }
    }
}

/// Returns whether a value has a tag such as `{{ body.id }}`. No valid JSON has these opening marks outside a string.
fn has_template_tag(value: &str) -> bool {
    [("{{", "}}"), ("{%", "%}")].iter().any(|(open, close)| {
        let after_open = value.split_once(open);
        after_open.is_some_and(|(_, rest)| rest.contains(close))
    })
}

fn add_header(
    options: &mut HttpOptions,
    section: &Written,
    (name, value): (&str, &[u8]),
    is_secret: bool,
) -> Result<(), &'static str> {
    let name = HeaderName::try_from(name)
        .map_err(|_| "this is not a valid header name\nhint: use letters, digits and hyphens")?;
    if is_reserved(&name) {
        return Err("only Hookgate can set this header\nhint: choose another name");
    }
    if name == AUTHORIZATION && (section.basic_auth.is_some() || section.oauth2.is_some()) {
        return Err("`basic_auth` and `oauth2` set this header\nhint: remove one of the settings");
    }
    let mut value =
        HeaderValue::from_bytes(value.trim_ascii()).map_err(|_| CONTROL_CHARACTER_MESSAGE)?;
    value.set_sensitive(is_secret);
    match options.headers.insert(name, value) {
        Some(_) => Err("this header is set twice\nhint: header names are not case-sensitive"),
        None => Ok(()),
    }
}

const CONTROL_CHARACTER_MESSAGE: &str = "the value contains a line break or another control character\n\
    hint: save the value on one line, encoded as UTF-8";

/// Reads a required secret that is sent as text.
fn read_text_secret(
    at: &KeyPath,
    secret_ref: Option<&SecretRef>,
    loader: &mut Loader<'_>,
) -> Option<SecretValue> {
    let secret_ref = loader.ok_or_report(at, secret_ref.ok_or(REQUIRED_MESSAGE))?;
    let value = loader.secret(at, secret_ref)?;
    let check_result = match value.expose() {
        [] => Err("the secret is empty"),
        bytes if bytes.iter().any(u8::is_ascii_control) => Err(CONTROL_CHARACTER_MESSAGE),
        _ => Ok(value),
    };
    loader.ok_or_report(at, check_result)
}

fn read_basic_auth(
    basic: &BasicAuthTable,
    options: &mut HttpOptions,
    at: &KeyPath,
    loader: &mut Loader<'_>,
) {
    let user = match basic.user.as_deref() {
        Some(user) if user.contains(':') => Err("a user name must not contain a colon"),
        Some(user) if user.contains(char::is_control) => Err(CONTROL_CHARACTER_MESSAGE),
        user => user.ok_or(REQUIRED_MESSAGE),
    };
    let user = loader.ok_or_report(&at.then("user"), user);
    let password = read_text_secret(&at.then("password"), basic.password.as_ref(), loader);
    let Some((user, password)) = user.zip(password) else {
        return;
    };
    let pair = Zeroizing::new([user.as_bytes(), b":", password.expose()].concat());
    let header = Zeroizing::new(format!("Basic {}", BASE64.encode(&pair)));
    if let Some(mut value) = loader.ok_or_report(at, HeaderValue::from_str(&header)) {
        value.set_sensitive(true);
        options.masker.add_basic_auth(value.as_bytes());
        options.headers.insert(AUTHORIZATION, value);
    }
}

fn read_oauth2(
    section: &OAuth2,
    raw: &Written,
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<OAuth2Settings> {
    let client_id = loader.ok_or_report(
        &at.then("client_id"),
        section.client_id.clone().ok_or(REQUIRED_MESSAGE),
    );
    let client_secret = read_text_secret(
        &at.then("client_secret"),
        section.client_secret.as_ref(),
        loader,
    );
    for name in ["grant_type", "scope", "client_id", "client_secret"] {
        let message = "only Hookgate can set this parameter\nhint: use the other keys of `oauth2`";
        loader.reject(
            at.then("parameters").then(name),
            section.parameters.contains_key(name).then_some(message),
        );
    }
    let key_path = at.then("token_url");
    let token_url = section
        .token_url
        .as_deref()
        .ok_or(REQUIRED_MESSAGE)
        .and_then(parse_url);
    let token_url = loader.ok_or_report(&key_path, token_url)?;
    loader.ok_or_report(&key_path, check_address(&token_url, raw.allow_private))?;
    let local =
        "the URL refers to the local host\nhint: if this is intended, set `allow_private = true`";
    loader.reject(
        key_path.clone(),
        (is_local(&token_url) && !raw.allow_private).then_some(local),
    );
    warn_of_plain_http(&token_url, raw, key_path, loader);
    Some(OAuth2Settings {
        token_url,
        client_id: client_id?,
        client_secret: client_secret?.expose().to_vec().into(),
        scopes: section.scopes.clone(),
        parameters: section.parameters.clone(),
        authentication: section.credentials.unwrap_or_default(),
    })
}

/// Warns if credentials would cross the internet without TLS.
pub(super) fn warn_of_plain_http(
    url: &Uri,
    section: &Written,
    at: KeyPath,
    loader: &mut Loader<'_>,
) {
    if url.scheme_str() == Some("http") && !section.allow_private && !is_local(url) {
        loader.warn(
            at,
            "credentials are sent to this URL without encryption\nhint: use an https:// URL",
        );
    }
}
