//! Adds, changes and deletes a tenant's sources, destinations and routes. Each kind describes its own inputs.

use std::sync::Arc;

use axum::http::{Method, StatusCode};
use hookgate_api::{Finding, Trial};
use maud::{Markup, html};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

use super::plan::{self, Plan};
use super::preview;
use crate::client::{ApiCall, Problem, Result};
use crate::form::{self, Input, Section};
use crate::model::TenantObject;
use crate::view::components::action_button;
use crate::view::form::Form;
use crate::view::layout::{Page, Reply};
use crate::view::message::Message;
use crate::view::wording::with_labels;
use crate::visit::{Visit, encode_path_segment};

/// The form of one kind of object.
pub(crate) trait ObjectForm: 'static {
    /// The name of one object. The API's collection and the console's section have an `s` appended.
    const NOUN: &str;
    /// The question before a deletion. The API adds the effects on events.
    const ON_DELETION: &str;
    /// Whether each object has a page besides its form.
    const HAS_PAGE: bool = true;
    /// Whether the settings can be tried on recent events before they are saved.
    const HAS_TRIAL: bool = false;

    /// Fills in the inputs, and the initial settings of a new object.
    fn describe(visit: &Visit, draft: &mut Draft) -> impl Future<Output = Result<()>> + Send;

    /// Checks the submitted settings, and removes any that exist only in the form.
    fn finish(_settings: &mut Value) -> Result<()> {
        Ok(())
    }

    /// Returns the query with which a trial gets the inputs that do not belong to the object.
    fn trial_query(_visit: &Visit) -> String {
        String::new()
    }

    /// Returns the effects of the inputs that do not belong to the object.
    fn related_plan(_visit: &Visit) -> impl Future<Output = Result<Plan>> + Send {
        async { Ok(Plan::default()) }
    }

    /// Saves those inputs, with the id of their plan. `check` makes the API validate the object without saving it.
    fn save_related(
        _visit: &Visit,
        _plan: &str,
        _check: impl Future<Output = Result<()>> + Send,
    ) -> impl Future<Output = Result<()>> + Send {
        async { Ok(()) }
    }
}

/// An object that is being added or changed.
#[derive(Default)]
pub(crate) struct Draft {
    pub settings: Value,
    /// The entity tag of an existing object.
    etag: Option<String>,
    /// The suggested name of a new object.
    pub name: String,
    pub sections: Vec<Section>,
    /// Hidden fields with the related settings as the visitor first saw them.
    pub seen: Vec<(&'static str, String)>,
    /// An explanation above the form.
    pub introduction: Markup,
}

impl Draft {
    pub fn is_new(&self) -> bool {
        self.etag.is_none()
    }
}

fn object_path<F: ObjectForm>(name: &str) -> String {
    format!("/{}s/{}", F::NOUN, encode_path_segment(name))
}

/// Returns the page that shows an object, or the list if `name` is empty.
fn page_url<F: ObjectForm>(visit: &Visit, name: &str) -> String {
    if F::HAS_PAGE && !name.is_empty() {
        visit.link(&object_path::<F>(name))
    } else {
        visit.link(&format!("/{}s", F::NOUN))
    }
}

async fn load_draft<F: ObjectForm>(visit: &Visit) -> Result<Draft> {
    visit.require(visit.can_act())?;
    let mut draft = Draft {
        settings: json!({}),
        ..Draft::default()
    };
    if visit.object.is_empty() {
        visit.get::<IgnoredAny>("").await?;
    } else {
        let read_request = visit.send::<TenantObject<Value>>(ApiCall::new(
            Method::GET,
            &object_path::<F>(&visit.object),
        ));
        let (object, etag) = read_request.await?;
        object.require_editable()?;
        (draft.settings, draft.etag) = (object.settings, Some(etag));
    }
    F::describe(visit, &mut draft).await?;
    Ok(draft)
}

/// The reason why a submitted form is shown again.
enum Unsaved {
    Rejected(Problem),
    Tried(Trial),
    Unconfirmed(Plan),
}

async fn deletion_question<F: ObjectForm>(visit: &Visit, etag: &str) -> Markup {
    let path = object_path::<F>(&visit.object);
    let dry_run = plan::dry_run::<Option<Vec<Finding>>>(visit, ApiCall::new(Method::DELETE, &path));
    let plan = dry_run.await.map(|(warnings, id)| Plan {
        id,
        warnings: warnings.unwrap_or_default(),
    });
    plan::question("Delete", F::ON_DELETION, &plan, |id| {
        let label = format!("Delete the {}", F::NOUN);
        action_button(
            &visit.link(&format!("{path}/edit")),
            "delete",
            &label,
            "danger",
            &[("etag", etag), (plan::FIELD, id)],
        )
    })
}

async fn form_page<F: ObjectForm>(
    visit: &Visit,
    mut draft: Draft,
    unsaved: Option<Unsaved>,
) -> Result<Reply> {
    let (problem, trial, plan) = match &unsaved {
        Some(Unsaved::Rejected(problem)) => (Some(problem), None, None),
        Some(Unsaved::Tried(trial)) => (None, Some(trial), None),
        Some(Unsaved::Unconfirmed(plan)) => (None, None, Some(plan)),
        None => (None, None, None),
    };
    let noun = F::NOUN;
    let is_new = draft.is_new();
    let mut hidden_fields = visit.fields.select(&["provider", "kind"]);
    // A form that is shown again keeps the tag of the object that the visitor first saw.
    let etag = visit.fields.get("etag").or(draft.etag.as_deref());
    hidden_fields.extend(etag.map(|etag| ("etag", etag)));
    hidden_fields.extend(plan.map(|plan| (plan::FIELD, plan.id.as_str())));
    let actions = match etag.filter(|_| !is_new) {
        Some(etag) => deletion_question::<F>(visit, etag).await,
        None => Markup::default(),
    };
    if is_new {
        draft.settings["name"] = draft.name.as_str().into();
        draft
            .sections
            .insert(0, Section::open([Input::object_name()]));
    }
    hidden_fields.extend(
        draft
            .seen
            .iter()
            .map(|(name, value)| (*name, visit.fields.get(name).unwrap_or(value))),
    );
    let (title, button) = if is_new {
        (format!("Add a {noun}"), format!("Add the {noun}"))
    } else {
        (format!("Edit the {noun} {}", visit.object), "Save".into())
    };
    let form = Form {
        settings: &draft.settings,
        hidden: hidden_fields,
        tried: (trial.is_some() || plan.is_some()).then_some(&visit.fields),
        has_trial: F::HAS_TRIAL,
        back_url: Some(page_url::<F>(visit, &visit.object)),
        ..Form::new(
            &draft.sections,
            &button,
            problem.map(|problem| (&visit.fields, problem)),
        )
    };
    let body = html! {
        @if let Some(plan) = plan { (plan) }
        (draft.introduction) (form)
        @if let Some(trial) = trial { (preview::render_trial(visit, trial)) }
    };
    Page::new(title, body)
        .with_actions(actions)
        .with_problem(problem)
        .into()
}

pub(crate) async fn show<F: ObjectForm>(visit: Arc<Visit>) -> Result<Reply> {
    form_page::<F>(&visit, load_draft::<F>(&visit).await?, None).await
}

/// Creates an object under the submitted name, in the collection at `target`. Returns its name and the API's response.
pub(super) async fn create<T: DeserializeOwned>(
    visit: &Visit,
    target: &str,
    query: &str,
    settings: &Value,
) -> Result<(String, T)> {
    send_new(visit, Method::PUT, target, query, settings).await
}

/// Like [`create`], with any method. `suffix` follows the name.
async fn send_new<T: DeserializeOwned>(
    visit: &Visit,
    method: Method,
    target: &str,
    suffix: &str,
    settings: &Value,
) -> Result<(String, T)> {
    let name = visit
        .fields
        .get("name")
        .ok_or_else(|| Problem::invalid("name", "enter a name"))?
        .to_lowercase();
    let call = ApiCall::new(
        method,
        &format!("{target}/{}{suffix}", encode_path_segment(&name)),
    );
    match visit
        .send(call.with_json(settings).with_expected_etag(None))
        .await
    {
        Ok((object, _)) => Ok((name, object)),
        Err(problem) => Err(match problem.status() {
            StatusCode::PRECONDITION_FAILED => Problem::invalid("name", "this name is in use"),
            StatusCode::BAD_REQUEST => {
                Problem::invalid("name", "use at most 63 letters, digits and hyphens")
            }
            _ => problem,
        }),
    }
}

/// Sends a request that succeeds only if nobody has changed the object since its form was shown.
pub(super) async fn change<T: DeserializeOwned>(
    visit: &Visit,
    call: ApiCall,
    noun: &str,
    etag: &str,
) -> Result<T> {
    match visit.send(call.with_expected_etag(Some(etag))).await {
        Ok((object, _)) => Ok(object),
        Err(problem) if problem.is_about_plan() => Err(plan::explain(problem)),
        Err(problem) if problem.status() == StatusCode::PRECONDITION_FAILED => {
            let message = format!("somebody else has changed this {noun}, so nothing was saved");
            Err(Problem::new(problem.status(), &message)
                .with_hint("open its page again to see the current settings"))
        }
        Err(problem) => Err(problem),
    }
}

async fn change_object<F: ObjectForm, T: DeserializeOwned>(
    visit: &Visit,
    call: ApiCall,
) -> Result<T> {
    change(
        visit,
        call,
        F::NOUN,
        visit.fields.get("etag").unwrap_or_default(),
    )
    .await
}

fn submitted_settings<F: ObjectForm>(visit: &Visit, draft: &Draft) -> Result<Value> {
    let mut settings = form::apply(&draft.sections, &draft.settings, &visit.fields)?;
    F::finish(&mut settings)?;
    Ok(settings)
}

async fn run_trial<F: ObjectForm>(visit: &Visit, draft: &Draft) -> Result<Trial> {
    let settings = submitted_settings::<F>(visit, draft)?;
    let suffix = format!("/preview{}", F::trial_query(visit));
    let mut trial: Trial = send::<F, _>(visit, draft, Method::POST, &suffix, &settings).await?;
    remove_unused_warning(&mut trial.warnings);
    Ok(trial)
}

/// Every new destination has this warning, and its page says so too.
fn remove_unused_warning(warnings: &mut Vec<Finding>) {
    warnings.retain(|warning| !warning.message.starts_with("no route uses"));
}

/// Returns the plan of a change to an existing object. The change itself reports any problem, with its precondition.
async fn plan_of<F: ObjectForm>(visit: &Visit, draft: &Draft, settings: &Value) -> Option<Plan> {
    draft.etag.as_ref()?;
    let call = ApiCall::new(Method::PUT, &object_path::<F>(&visit.object)).with_json(settings);
    let call = call.with_expected_etag(visit.fields.get("etag"));
    let (object, id) = plan::dry_run::<TenantObject>(visit, call).await.ok()?;
    Some(Plan {
        id,
        warnings: with_labels(&draft.sections, &object.warnings),
    })
}

async fn save<F: ObjectForm>(
    visit: &Visit,
    draft: &Draft,
) -> std::result::Result<TenantObject, Unsaved> {
    let settings = submitted_settings::<F>(visit, draft).map_err(Unsaved::Rejected)?;
    let own = plan_of::<F>(visit, draft, &settings)
        .await
        .unwrap_or_default();
    let related = F::related_plan(visit).await.map_err(Unsaved::Rejected)?;
    let plan = own.and(&related);
    if plan.needs_confirmation(visit) {
        return Err(Unsaved::Unconfirmed(plan));
    }
    let dry_run = async {
        send::<F, IgnoredAny>(visit, draft, Method::PUT, "?dry_run=true", &settings)
            .await
            .map(drop)
    };
    F::save_related(visit, &related.id, dry_run)
        .await
        .map_err(Unsaved::Rejected)?;
    let query = format!("?{}={}", plan::FIELD, own.id);
    send::<F, _>(visit, draft, Method::PUT, &query, &settings)
        .await
        .map_err(Unsaved::Rejected)
}

/// Sends the settings to the object's path, followed by `suffix`.
async fn send<F: ObjectForm, T: DeserializeOwned>(
    visit: &Visit,
    draft: &Draft,
    method: Method,
    suffix: &str,
    settings: &Value,
) -> Result<T> {
    if draft.is_new() {
        Ok(
            send_new(visit, method, &format!("/{}s", F::NOUN), suffix, settings)
                .await?
                .1,
        )
    } else {
        change_object::<F, _>(
            visit,
            ApiCall::new(method, &(object_path::<F>(&visit.object) + suffix)).with_json(settings),
        )
        .await
    }
}

/// Leads to the page at `url`, which says that a change has been saved, and shows its warnings.
#[expect(clippy::unnecessary_wraps, reason = "every caller is a handler")]
pub(super) fn redirect_after_save(url: String, warnings: &[Finding]) -> Result<Reply> {
    let text = if warnings.is_empty() {
        "saved"
    } else {
        "saved, with warnings"
    };
    Ok(Reply::Result(
        url,
        Message::done(text).with_warnings(warnings),
    ))
}

pub(crate) async fn submit<F: ObjectForm>(visit: Arc<Visit>) -> Result<Reply> {
    if visit.fields.get("action") == Some("delete") {
        let call = plan::confirmed(&visit, Method::DELETE, &object_path::<F>(&visit.object));
        let warnings = change_object::<F, Option<Vec<Finding>>>(&visit, call).await?;
        let message = Message::done(&format!(
            "the {} `{}` has been deleted",
            F::NOUN,
            visit.object
        ));
        return Ok(Reply::Result(
            page_url::<F>(&visit, ""),
            message.with_warnings(&warnings.unwrap_or_default()),
        ));
    }
    let draft = load_draft::<F>(&visit).await?;
    if F::HAS_TRIAL && visit.fields.get("action") == Some("try") {
        let unsaved = run_trial::<F>(&visit, &draft)
            .await
            .map_or_else(Unsaved::Rejected, Unsaved::Tried);
        return form_page::<F>(&visit, draft, Some(unsaved)).await;
    }
    match save::<F>(&visit, &draft).await {
        Ok(mut object) => {
            remove_unused_warning(&mut object.warnings);
            let warnings = with_labels(&draft.sections, &object.warnings);
            redirect_after_save(page_url::<F>(&visit, &object.name), &warnings)
        }
        Err(unsaved) => form_page::<F>(&visit, draft, Some(unsaved)).await,
    }
}
