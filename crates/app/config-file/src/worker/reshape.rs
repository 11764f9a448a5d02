//! Compiles filters, and a destination's `refetch`, `transform` and `template`.

use std::hash::{Hash as _, Hasher as _};
use std::sync::Arc;

use hookgate_config::problem::KeyPath;
use hookgate_config::schema::{Destination as Written, RefetchTable, RequestMode, TemplateTable};
use hookgate_engine::reshape::Reshaper;
use hookgate_engine::reshape::refetch::Refetch;
use hookgate_engine::reshape::script::Script;
use hookgate_engine::reshape::template::RequestTemplate;
use hookgate_message::MAX_LARGE_BODY;
use hookgate_net::forward::headers::{is_reserved, is_same_name};
use hookgate_policy::destination::Destination;
use hookgate_policy::outcome::ReshapeStep;
use hookgate_template::program::{Program, TransformSource};
use hookgate_template::{FORM, Format, Template, validate};
use http::HeaderName;

use super::file::{ParsedSections, Retry, is_in_tenant};
use super::loader::{Fingerprint, Loader, SecretSource};

const MAX_HEADERS: usize = 32;

/// Compiles a filter or template. Those of the API's tenants run in the sandbox.
pub(super) fn compile_script(
    file: &ParsedSections,
    source: &str,
    (format, step): (Format, ReshapeStep),
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Script> {
    let mut digest = Fingerprint::default();
    digest.write(source.as_bytes());
    if step == ReshapeStep::Filter
        && let Some(filter) = loader.filters.get(&digest.finish())
    {
        return Some(filter.clone());
    }
    let analysis = loader.ok_or_report(at, validate(source, format))?;
    let program: Arc<dyn Program> = if file.is_api_tenant {
        loader
            .ok_or_report(at, file.programs.as_ref().ok_or("there is no sandbox"))?
            .template(source, format)
    } else {
        Arc::new(loader.ok_or_report(at, Template::compile(source, format))?)
    };
    if matches!(loader.secrets, SecretSource::Preview) {
        program.prepare();
    }
    let script = Script {
        program,
        step,
        reads_body: analysis.reads_body,
        keeps_charset: false,
        analysis: Arc::new(analysis),
        is_untrusted: file.is_api_tenant,
        is_global: !is_in_tenant(at),
        digest: digest.finish(),
    };
    if let Some(failure) = script.certain_failure() {
        loader.mistake(at.clone(), failure);
    }
    // A filter's warnings are reported with those of its route.
    if format != Format::Condition {
        for warning in script.warnings() {
            loader.warn(at.clone(), warning);
        }
    }
    Some(script)
}

/// Returns `None` if the destination gets events unchanged. A step that has an error is left out, and the error is recorded.
pub(super) fn read(
    file: &ParsedSections,
    section: &Written,
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Box<Reshaper>> {
    let is_unused = section.transform.is_none() && !section.transform_options.0.is_empty();
    loader.reject(
        at.then("transform_options"),
        is_unused.then_some("this key requires `transform`"),
    );
    section.reshape_keys().next()?;
    Some(Box::new(Reshaper {
        refetch: section
            .refetch
            .as_ref()
            .and_then(|table| read_refetch(file, table, &at.then("refetch"), loader)),
        transform: read_transform(file, section, &at.then("transform"), loader),
        redacts: is_redaction(section),
        template: section
            .template
            .as_ref()
            .map(|table| read_template(file, (section, table), &at.then("template"), loader))
            .unwrap_or_default(),
    }))
}

fn read_refetch(
    file: &ParsedSections,
    table: &RefetchTable,
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Refetch> {
    let is_in_range = (1..=MAX_LARGE_BODY).contains(&table.max_body.0);
    loader.reject(
        at.then("max_body"),
        (!is_in_range).then_some("the value must be between 1 byte and 32 MiB"),
    );
    let url = loader
        .ok_or_report(
            &at.then("url"),
            table.url.as_deref().ok_or("this key is required"),
        )?
        .trim();
    let path_start = url
        .find("://")
        .and_then(|scheme| Some(scheme + 3 + url[scheme + 3..].find(['/', '?'])?));
    let parts = path_start
        .map(|start| url.split_at(start))
        .filter(|(origin, _)| !origin.contains('{'));
    let message = "the URL needs a fixed scheme and host, followed by a path\nhint: write a URL such as \"https://api.example.com/events/{{ body.id }}\"";
    let (origin, path) = loader.ok_or_report(&at.then("url"), parts.ok_or(message))?;
    let mut api = super::http::read_client(
        &table.as_destination(Some(origin)),
        &Retry::default(),
        |key| at.then(key),
        loader,
    )?;
    api.call.mask_settings([path]);
    Some(Refetch {
        path: compile_script(
            file,
            path,
            (Format::Path, ReshapeStep::Refetch),
            &at.then("url"),
            loader,
        )?,
        api: Destination {
            call: Box::new(api.call),
            breaker: api.breaker,
        },
        max_body: table.max_body.0,
    })
}

fn is_redaction(section: &Written) -> bool {
    let name = section.transform.as_deref().unwrap_or_default();
    name.trim().eq_ignore_ascii_case("redact")
}

fn read_transform(
    file: &ParsedSections,
    section: &Written,
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Script> {
    let name = section.transform.as_ref()?.trim().to_ascii_lowercase();
    let conflict_message =
        "this key cannot be combined with `first_sequence`, because items have no sequence numbers";
    loader.reject(at.clone(), section.first_sequence.map(|_| conflict_message));
    let programs = loader.ok_or_report(at, file.programs.as_ref().ok_or("there is no sandbox"))?;
    let path = section
        .transform_file()
        .map(|path| loader.directory.join(path));
    // Like a secret, the file needs to exist only on the machines that deliver.
    if path.is_some() && matches!(loader.secrets, SecretSource::Skip) {
        return None;
    }
    let source = path
        .as_deref()
        .map_or(TransformSource::BuiltIn(&name), TransformSource::File);
    let mut options = section.transform_options.clone();
    if is_redaction(section) {
        options.0.insert("report".into(), true.into());
    }
    let loaded = loader.ok_or_report(at, programs.transform(source, options.json()))?;
    loaded.digest.hash(&mut loader.fingerprint);
    Some(Script {
        program: loaded.program,
        step: ReshapeStep::Transform,
        reads_body: true,
        // The items of `split` are UTF-8, whereas other transforms may pass bytes through.
        keeps_charset: name != "split",
        analysis: Arc::default(),
        is_untrusted: file.is_api_tenant,
        is_global: !is_in_tenant(at),
        digest: 0,
    })
}

/// Returns the source, the format and the media type of the body.
fn read_body<'a>(
    table: &'a TemplateTable,
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<(&'a str, Format, &'static str)> {
    let [format, preset] = [&table.format, &table.preset]
        .map(|name| name.as_ref().map(|name| name.trim().to_ascii_lowercase()));
    loader.reject(
        at.then("format"),
        (format.is_some() && table.body.is_none()).then_some("this key requires `body`"),
    );
    let format = match format.as_deref() {
        None | Some("json") => Ok((Format::Json, "application/json")),
        Some("form") => Ok((Format::Form, FORM)),
        Some("xml") => Ok((Format::Xml, "application/xml")),
        Some("text") => Ok((Format::Text, "text/plain; charset=utf-8")),
        Some(_) => Err("the value must be `json`, `form`, `xml` or `text`"),
    };
    let source = match (preset.as_deref(), table.body.as_deref()) {
        (None, body) => Ok(body),
        (Some(_), Some(_)) => Err("this key cannot be combined with `body`"),
        (Some("slack"), _) => Ok(Some(include_str!("presets/slack.json.j2"))),
        (Some("pagerduty"), _) if table.secret_fields.contains_key("routing_key") => {
            Ok(Some(include_str!("presets/pagerduty.json.j2")))
        }
        (Some("pagerduty"), _) => Err(
            "PagerDuty needs an integration key\nhint: set `template.secret_fields.routing_key`",
        ),
        (Some(_), _) => Err("the value must be `slack` or `pagerduty`"),
    };
    let (format, media_type) = loader.ok_or_report(&at.then("format"), format)?;
    let source = loader.ok_or_report(&at.then("preset"), source)?;
    let is_misplaced =
        !table.secret_fields.is_empty() && (source.is_none() || format != Format::Json);
    loader.reject(
        at.then("secret_fields"),
        is_misplaced.then_some("this key requires a `body` in JSON, or a `preset`"),
    );
    Some((source?, format, media_type))
}

fn header_name(
    name: &str,
    section: &Written,
    earlier: &RequestTemplate,
) -> Result<HeaderName, &'static str> {
    let name = HeaderName::try_from(name)
        .map_err(|_| "this is not a valid header name\nhint: use letters, digits and hyphens")?;
    let mut configured_headers = section.headers.keys().chain(section.secret_headers.keys());
    if is_reserved(&name) {
        Err("only Hookgate can set this header\nhint: choose another name")
    } else if configured_headers
        .any(|other| is_same_name(&other.to_ascii_lowercase(), name.as_str()))
        || earlier.headers.iter().any(|(other, _)| *other == name)
    {
        Err("this header is set twice\nhint: header names are not case-sensitive")
    } else if earlier.headers.len() == MAX_HEADERS {
        Err("a template can have at most 32 headers")
    } else {
        Ok(name)
    }
}

fn read_template(
    file: &ParsedSections,
    (section, table): (&Written, &TemplateTable),
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> RequestTemplate {
    let compile = |source: &str, format, at: KeyPath, loader: &mut Loader<'_>| {
        compile_script(file, source, (format, ReshapeStep::Template), &at, loader)
    };
    for (key, is_set) in [
        ("path", table.path.is_some()),
        ("headers", !table.headers.is_empty()),
        ("secret_fields", !table.secret_fields.is_empty()),
    ] {
        loader.reject(
            at.then(key),
            (is_set && section.url.is_none())
                .then_some("this key applies only to HTTP destinations"),
        );
    }
    let mut template = RequestTemplate::default();
    if let Some((source, format, media_type)) = read_body(table, at, loader) {
        let message =
            "a new body cannot be combined with `request = \"original\"`\nhint: remove one of them";
        loader.reject(
            at.clone(),
            (section.request == Some(RequestMode::Original)).then_some(message),
        );
        template.body =
            compile(source, format, at.then("body"), loader).map(|script| (script, media_type));
    }
    if let Some(path) = &table.path {
        loader.reject(
            at.then("path"),
            (!path.trim().starts_with(['/', '?']))
                .then_some("the value must start with `/` or `?`"),
        );
        template.path = compile(path, Format::Path, at.then("path"), loader);
    }
    for (name, source) in &table.headers {
        let key_path = at.then("headers").then(name);
        let name = loader.ok_or_report(&key_path, header_name(name, section, &template));
        template
            .headers
            .extend(name.zip(compile(source, Format::Header, key_path, loader)));
    }
    template
}
