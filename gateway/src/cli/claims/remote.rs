//! Finds and forgets claims through the management API. A provider's id is looked up in the history, because a search of a
//! remote claim store would read all of it.

use std::collections::BTreeSet;

use hookgate_api::Event;
use hookgate_interfaces::store::claims::{ClaimReport, parse_event};
use hookgate_message::Identity;
use http::{Method, StatusCode};
use serde_json::json;

use super::{ClaimsError, FoundClaim};
use crate::cli::api::{ApiClient, parse, with_query};
use crate::cli::command_error::CommandError;

fn inspect(api: &ApiClient, event: &str, should_forget: bool) -> Result<ClaimReport, CommandError> {
    if should_forget {
        parse(api.call(Method::POST, "claims/forget", &json!({ "event": event }))?)
    } else {
        api.read(&with_query("claims", [("event", Some(event.to_owned()))]))
    }
}

pub(super) fn find(
    api: &ApiClient,
    event: &str,
    key: &str,
    should_forget: bool,
) -> Result<FoundClaim, ClaimsError> {
    let mut found_claim = FoundClaim {
        report: inspect(api, key, should_forget)?,
        unsearched: None,
    };
    let event_key =
        parse_event(event).filter(|named| !matches!(named.identity(), Identity::Distinct(..)));
    let (None, Some(named)) = (&found_claim.report.claim, event_key) else {
        return Ok(found_claim);
    };
    let path = api.tenant_scoped_path(Some(named.tenant().as_str()), "events")?;
    let id = event.splitn(3, '/').nth(2).map(str::to_owned);
    let events: Vec<Event> = match api.get(&with_query(
        &path,
        [("source", Some(named.source().to_string())), ("id", id)],
    )) {
        Ok(mut page) => parse(page["items"].take())?,
        // The history is off, or the tenant does not exist.
        Err(CommandError::Api(StatusCode::CONFLICT | StatusCode::NOT_FOUND, _)) => Vec::new(),
        Err(error) => return Err(error.into()),
    };
    let ids: BTreeSet<_> = events.into_iter().map(|event| event.id).collect();
    match &Vec::from_iter(ids)[..] {
        [] => found_claim.unsearched = Some("the history has no event with it"),
        [id] => {
            found_claim.report = inspect(
                api,
                &format!("{}/{}/{id}", named.tenant(), named.source()),
                should_forget,
            )?;
        }
        ids => return Err(ClaimsError::Ambiguous(ids.to_vec())),
    }
    Ok(found_claim)
}
