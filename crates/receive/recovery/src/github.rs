//! Asks GitHub to redeliver each event that has neither a successful attempt nor a claim, oldest first.
//!
//! GitHub lists the attempts newest first, and all attempts of an event have its GUID. The list also shows how often an event has
//! been redelivered, so that number survives a restart.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use data_encoding::BASE64URL_NOPAD;
use hookgate_api::Timestamp;
use hookgate_interfaces::Backend;
use hookgate_process::clock::millis;
use http::{HeaderMap, Method, StatusCode, header};
use ring::rand::SystemRandom;
use ring::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use tokio::time::sleep;

use crate::provider_api::{ProviderApi, parse, status_error};
use crate::run::{RecoveryError, Run, Searched};
use crate::state::Unfinished;

/// The number of redeliveries after which scheduled runs give an event up.
const MAX_REDELIVERIES: u32 = 6;

/// How often the list is read for the result of a trial redelivery. The pauses double from a quarter of a second.
const MAX_TRIAL_POLLS: u32 = 7;

/// The number of refusals after which a run stops, because GitHub also refuses when it gets too many requests.
const MAX_REFUSALS: u32 = 3;

const UNREACHABLE_HINT: &str =
    "\nhint: check the webhook's URL, its secret and its recent deliveries at GitHub";

#[derive(Deserialize)]
struct Attempt {
    id: u64,
    guid: String,
    delivered_at: Timestamp,
    redelivery: bool,
    status_code: u16,
}

impl Attempt {
    fn is_success(&self) -> bool {
        (200..300).contains(&self.status_code)
    }
}

#[derive(Deserialize)]
struct AttemptDetails {
    request: AttemptRequest,
}

#[derive(Deserialize)]
struct AttemptRequest {
    payload: Option<Box<RawValue>>,
}

/// The redeliveries of an event.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Requests {
    count: u32,
    latest_at: u64,
}

impl Requests {
    /// Returns the time of the next one. The pauses grow fourfold, so that the requests outlast a day's outage.
    fn due_at(self, every: Duration) -> u64 {
        match self.count {
            0 => 0,
            count => self.latest_at + (millis(every) << (2 * (count - 1).min(MAX_REDELIVERIES))),
        }
    }
}

/// The redeliveries that this task has requested, by GUID.
#[derive(Default)]
pub(super) struct RequestLog {
    /// GitHub may list these late or never.
    granted: HashMap<String, Requests>,
    /// The time of each event's latest refusal. A refusal uses up none of the event's requests.
    refused_at: HashMap<String, u64>,
}

impl RequestLog {
    /// Adds the unlisted requests to `missed`. Moves the refused events to the end, so that they cannot block the others.
    fn apply(&mut self, missed: &mut [Missed], now: u64) {
        // GitHub Enterprise Server redelivers for the longest time.
        let is_recent = |time: u64| time + millis(Duration::from_hours(7 * 24)) > now;
        self.granted
            .retain(|_, requests| is_recent(requests.latest_at));
        self.refused_at.retain(|_, time| is_recent(*time));
        for event in &mut *missed {
            let granted = self.granted.get(&event.first.guid).copied();
            event.requests = event.requests.max(granted.unwrap_or_default());
        }
        missed.sort_by_key(|event| self.refused_at.get(&event.first.guid).copied());
    }
}

/// GitHub's response to a request for a redelivery.
enum Redelivery {
    Granted,
    /// The event is too old.
    Impossible,
    /// A later request may succeed.
    Refused,
}

/// An event without a successful attempt.
struct Missed {
    first: Attempt,
    requests: Requests,
    /// Whether GitHub lists a redelivery that has failed.
    has_failed_again: bool,
}

/// Returns the query of the next page. The credential is never sent to a host that a response names.
fn next_query(headers: &HeaderMap) -> Option<String> {
    let links = headers.get(header::LINK)?.to_str().ok()?;
    let next_link = links
        .split('<')
        .find(|link| link.contains("rel=\"next\""))?;
    Some(next_link.split_once('>')?.0.split_once('?')?.1.to_owned())
}

/// Reads a key in PEM format. In an environment variable, its line breaks are often written as `\n` or as spaces.
fn parse_key(text: &str) -> Option<RsaKeyPair> {
    let pem = text
        .replace("\\r", "")
        .replace("\\n", "\n")
        .replace("----- ", "-----\n")
        .replace(" -----", "\n-----");
    match PrivateKeyDer::from_pem_slice(pem.trim_start_matches('\u{feff}').as_bytes()).ok()? {
        PrivateKeyDer::Pkcs1(key) => RsaKeyPair::from_der(key.secret_pkcs1_der()).ok(),
        PrivateKeyDer::Pkcs8(key) => RsaKeyPair::from_pkcs8(key.secret_pkcs8_der()).ok(),
        _ => None,
    }
}

pub(super) fn authenticate_as_app(
    api: &mut ProviderApi<'_>,
    app_id: &str,
) -> Result<(), RecoveryError> {
    let key = str::from_utf8(api.credential.expose())
        .ok()
        .and_then(parse_key);
    let key = key.ok_or("the credential is not an RSA private key in PEM format\nhint: use the whole file that the app's settings generate")?;
    // GitHub can reject an app id that is sent as a string. A client id is one.
    let app_id = app_id
        .parse::<u64>()
        .map_or_else(|_| json!(app_id), |id| json!(id));
    api.signer = Some(Box::new(move |now| {
        // GitHub allows ten minutes, and its clock may differ.
        let claims = json!({ "iat": now - 60, "exp": now + 480, "iss": app_id });
        let header_and_claims = [json!({ "alg": "RS256", "typ": "JWT" }), claims];
        let signing_input = header_and_claims
            .map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes()))
            .join(".");
        let mut signature = vec![0; key.public().modulus_len()];
        key.sign(
            &RSA_PKCS1_SHA256,
            &SystemRandom::new(),
            signing_input.as_bytes(),
            &mut signature,
        )
        .map_err(|_| "the app's token cannot be signed")?;
        Ok(format!(
            "{signing_input}.{}",
            BASE64URL_NOPAD.encode(&signature)
        ))
    }));
    Ok(())
}

struct Webhook<'a, 'b, B> {
    api: &'a mut ProviderApi<'b>,
    /// The path of the webhook's deliveries.
    path: String,
    run: &'a Run<'a, B>,
}

impl<B: Backend> Webhook<'_, '_, B> {
    async fn fetch_page(
        &mut self,
        query: &str,
    ) -> Result<(Vec<Attempt>, HeaderMap), RecoveryError> {
        self.api
            .get(self.run, &format!("{}?{query}", self.path))
            .await
    }

    /// Returns the events of the run's period that have no successful attempt, oldest first, and whether the latest attempt of all
    /// has succeeded.
    async fn list_missed(&mut self) -> Result<(Vec<Missed>, bool), RecoveryError> {
        // GitHub's times are whole seconds.
        let search_period = self.run.since / 1000 * 1000..self.run.until;
        let mut redeliveries_by_guid = HashMap::<String, Requests>::new();
        let mut delivered_guids = HashSet::new();
        let mut missed_deliveries = Vec::new();
        let mut is_reachable = None;
        let mut query = Some("per_page=100".to_owned());
        while let Some(current) = query {
            let (attempts, headers) = self.fetch_page(&current).await?;
            query = next_query(&headers).filter(|_| {
                attempts
                    .last()
                    .is_some_and(|last| last.delivered_at.0 >= search_period.start)
            });
            for attempt in attempts {
                is_reachable.get_or_insert(attempt.is_success());
                if !attempt.redelivery {
                    let requests = redeliveries_by_guid
                        .remove(&attempt.guid)
                        .unwrap_or_default();
                    if !delivered_guids.remove(&attempt.guid)
                        && !attempt.is_success()
                        && search_period.contains(&attempt.delivered_at.0)
                    {
                        missed_deliveries.push(Missed {
                            first: attempt,
                            has_failed_again: requests.count > 0,
                            requests,
                        });
                    }
                } else if attempt.is_success() {
                    delivered_guids.insert(attempt.guid);
                } else {
                    let requests = redeliveries_by_guid.entry(attempt.guid).or_default();
                    requests.count += 1;
                    requests.latest_at = requests.latest_at.max(attempt.delivered_at.0);
                }
            }
            self.run
                .update_counts(|counts| counts.undelivered = missed_deliveries.len() as u64);
        }
        missed_deliveries.reverse();
        Ok((missed_deliveries, is_reachable == Some(true)))
    }

    /// Returns whether an event was accepted although GitHub saw a failure, such as a timeout.
    async fn has_arrived(&mut self, attempt: &Attempt) -> Result<bool, RecoveryError> {
        // A delivery that gets 409 may be accepted afterwards.
        if (300..500).contains(&attempt.status_code) && attempt.status_code != 409 {
            return Ok(false);
        }
        let body = self.fetch_body(attempt).await?;
        self.run.has_arrived(&attempt.guid, body.as_bytes()).await
    }

    /// Returns an event's body, which its claim's key needs.
    async fn fetch_body(&mut self, attempt: &Attempt) -> Result<String, RecoveryError> {
        let response = self
            .api
            .send(
                self.run,
                Method::GET,
                &format!("{}/{}", self.path, attempt.id),
            )
            .await?;
        // If the payload is not available, the redelivery finds the claim.
        let payload = parse::<AttemptDetails>(response.body())
            .ok()
            .and_then(|details| details.request.payload);
        Ok(payload
            .map(|payload| payload.get().to_owned())
            .unwrap_or_default())
    }

    async fn redeliver(&mut self, attempt: &Attempt) -> Result<Redelivery, RecoveryError> {
        self.run.wait_for_capacity().await?;
        let target = format!("{}/{}/attempts", self.path, attempt.id);
        match self
            .api
            .send(self.run, Method::POST, &target)
            .await?
            .status()
        {
            status if status.is_success() => Ok(Redelivery::Granted),
            StatusCode::BAD_REQUEST | StatusCode::GONE => Ok(Redelivery::Impossible),
            StatusCode::UNPROCESSABLE_ENTITY => Ok(Redelivery::Refused),
            status => Err(status_error(status)),
        }
    }

    /// Waits for a redelivery that has just been requested. Returns the problem if the gateway is still unreachable.
    async fn check_reachable(
        &mut self,
        event: &Missed,
        requested_at: u64,
    ) -> Result<Option<String>, RecoveryError> {
        let body = self.fetch_body(&event.first).await?;
        for poll in 0..MAX_TRIAL_POLLS {
            sleep(Duration::from_millis(250 << poll)).await;
            // GitHub can take minutes to list an attempt.
            if self
                .run
                .has_arrived(&event.first.guid, body.as_bytes())
                .await?
            {
                return Ok(None);
            }
            let (attempts, _) = self.fetch_page("per_page=100").await?;
            let is_new = |attempt: &&Attempt| {
                attempt.delivered_at.0 + 1000 > requested_at.max(event.requests.latest_at)
            };
            if attempts.first().is_some_and(Attempt::is_success) {
                return Ok(None);
            }
            if let Some(attempt) = attempts
                .iter()
                .filter(is_new)
                .find(|attempt| attempt.redelivery && attempt.guid == event.first.guid)
            {
                return Ok((!attempt.is_success()).then(|| {
                    format!(
                        "a redelivery failed with the status {}{UNREACHABLE_HINT}",
                        attempt.status_code
                    )
                }));
            }
        }
        Ok(Some("GitHub has not performed a redelivery yet".into()))
    }
}

impl Searched {
    /// Has a later run check whether an event has arrived.
    fn leave(&mut self, event: &Missed, every: Duration) {
        let unfinished = Unfinished {
            since: event.first.delivered_at.0,
            due_at: event.requests.due_at(every),
        };
        self.unfinished = Unfinished::merge(self.unfinished, Some(unfinished));
    }
}

/// `every` is the time between two scheduled runs.
pub(super) async fn recover(
    api: &mut ProviderApi<'_>,
    webhook: &str,
    run: &Run<'_, impl Backend>,
    (log, every): (&mut RequestLog, Duration),
) -> Result<Searched, RecoveryError> {
    let path = format!("{webhook}/deliveries");
    let mut webhook = Webhook { api, path, run };
    let (mut missed, mut is_reachable) = webhook.list_missed().await?;
    log.apply(&mut missed, run.now());
    // While the gateway is unreachable, the first request is a trial. The events take turns, so that none uses up its requests.
    let trial_index = (0..missed.len()).min_by_key(|index| missed[*index].requests.count);
    if let Some(index) = trial_index.filter(|_| !is_reachable) {
        missed[..=index].rotate_right(1);
    }
    let mut search_result = Searched::default();
    let (mut refusals, mut failing) = (0, 0);
    for mut event in missed {
        let is_due = run.is_requested || event.requests.due_at(every) <= run.now();
        if event.requests.count >= MAX_REDELIVERIES && !run.is_requested {
            run.update_counts(|counts| counts.abandoned += 1);
            continue;
        } else if !is_due || search_result.problem.is_some() || refusals == MAX_REFUSALS {
            // It is left to a later run.
            failing += u64::from(event.has_failed_again);
        } else if webhook.has_arrived(&event.first).await? {
            run.update_counts(|counts| counts.known += 1);
            continue;
        } else if run.only_counts {
            run.count_recovered();
            continue;
        } else {
            let requested_at = run.now();
            let guid = event.first.guid.clone();
            match webhook.redeliver(&event.first).await? {
                Redelivery::Granted => run.count_recovered(),
                Redelivery::Impossible => {
                    run.update_counts(|counts| counts.abandoned += 1);
                    continue;
                }
                Redelivery::Refused => {
                    refusals += 1;
                    log.refused_at.insert(guid, requested_at);
                    search_result.leave(&event, every);
                    continue;
                }
            }
            let requests = Requests {
                count: event.requests.count + 1,
                latest_at: requested_at,
            };
            log.granted.insert(guid, requests);
            if !std::mem::replace(&mut is_reachable, true) {
                search_result.problem = webhook.check_reachable(&event, requested_at).await?;
            }
            event.requests = requests;
        }
        search_result.leave(&event, every);
    }
    if refusals > 0 {
        let problem = "GitHub refuses to redeliver events, perhaps because of too many requests\nhint: later runs try again";
        search_result.problem.get_or_insert(problem.into());
    } else if failing > 0 {
        let problem = format!(
            "redeliveries have failed, so {failing} of the events are still missing{UNREACHABLE_HINT}"
        );
        search_result.problem.get_or_insert(problem);
    }
    Ok(search_result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_may_be_on_one_line() {
        let body =
            data_encoding::BASE64_MIME.encode(include_bytes!("../../../../tests/fixtures/sns.pk8"));
        let pem =
            format!("\u{feff}-----BEGIN PRIVATE KEY-----\r\n{body}-----END PRIVATE KEY-----\r\n");
        for line_break in ["\r\n", "\\n", "\\r\\n", " "] {
            assert!(
                parse_key(&pem.replace("\r\n", line_break)).is_some(),
                "{line_break:?}"
            );
        }
    }

    #[test]
    fn only_the_query_of_the_next_link_is_used() {
        let links = r#"<https://a.example/x?cursor=p>; rel="prev", <https://b.example/y?per_page=100&cursor=v1_7>; rel="next""#;
        let headers = HeaderMap::from_iter([(header::LINK, links.parse().unwrap())]);
        assert_eq!(next_query(&headers).unwrap(), "per_page=100&cursor=v1_7");
    }

    #[test]
    fn redelivery_requests_for_an_event_span_between_one_and_three_days() {
        let mut requests = Requests::default();
        while requests.count < MAX_REDELIVERIES {
            requests = Requests {
                count: requests.count + 1,
                latest_at: requests.due_at(Duration::from_mins(5)),
            };
        }
        assert_eq!(requests.latest_at / 3_600_000, 28);
    }
}
