//! Asks GitHub to redeliver each event that has neither a successful attempt nor a claim, oldest first.
//!
//! GitHub lists the attempts newest first, and all attempts of an event have its GUID. The list also shows how often an event has
//! been redelivered, so that number survives a restart.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use data_encoding::BASE64URL_NOPAD;
use hookgate_control::Timestamp;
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

use super::provider_api::{ProviderApi, parse, status_error};
use super::run::{RecoveryError, Run, Searched};
use super::state::Unfinished;

/// The number of redeliveries after which scheduled runs give an event up.
const MAX_REDELIVERIES: u32 = 6;

/// How often the list is read for the result of a trial redelivery. The pauses double from a quarter of a second.
const MAX_TRIAL_POLLS: u32 = 7;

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

/// The redeliveries that this task has requested, by GUID, in case GitHub lists them late or never.
#[derive(Default)]
pub(super) struct RequestLog(HashMap<String, Requests>);

/// An event without a successful attempt.
struct Missed {
    first: Attempt,
    requests: Requests,
}

/// Returns the query of the next page. The credential is never sent to a host that a response names.
fn next_query(headers: &HeaderMap) -> Option<String> {
    let links = headers.get(header::LINK)?.to_str().ok()?;
    let next_link = links
        .split('<')
        .find(|link| link.contains("rel=\"next\""))?;
    Some(next_link.split_once('>')?.0.split_once('?')?.1.to_owned())
}

pub(super) fn authenticate_as_app(
    api: &mut ProviderApi<'_>,
    app_id: &str,
) -> Result<(), RecoveryError> {
    let pem = api.credential.expose();
    let key =
        match PrivateKeyDer::from_pem_slice(pem.strip_prefix("\u{feff}".as_bytes()).unwrap_or(pem))
        {
            Ok(PrivateKeyDer::Pkcs1(key)) => RsaKeyPair::from_der(key.secret_pkcs1_der()).ok(),
            Ok(PrivateKeyDer::Pkcs8(key)) => RsaKeyPair::from_pkcs8(key.secret_pkcs8_der()).ok(),
            _ => None,
        };
    let key = key.ok_or("the credential is not an RSA private key in PEM format\nhint: generate one in the app's settings")?;
    let app_id = app_id.to_owned();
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

struct Webhook<'a, 'b> {
    api: &'a mut ProviderApi<'b>,
    /// The path of the webhook's deliveries.
    path: String,
    run: &'a Run<'a>,
}

impl Webhook<'_, '_> {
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

    /// Returns whether an event was accepted although GitHub saw a failure, such as a timeout. The claim's key needs the body.
    async fn has_arrived(&mut self, attempt: &Attempt) -> Result<bool, RecoveryError> {
        // A delivery that gets 409 may be accepted afterwards.
        if (300..500).contains(&attempt.status_code) && attempt.status_code != 409 {
            return Ok(false);
        }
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
        let body = payload.as_ref().map_or("", |payload| payload.get());
        self.run.has_arrived(&attempt.guid, body.as_bytes()).await
    }

    /// Returns `false` if GitHub refuses, because the event is too old or there have been too many requests.
    async fn redeliver(&mut self, attempt: &Attempt) -> Result<bool, RecoveryError> {
        self.run.wait_for_capacity().await?;
        let target = format!("{}/{}/attempts", self.path, attempt.id);
        match self
            .api
            .send(self.run, Method::POST, &target)
            .await?
            .status()
        {
            status if status.is_success() => Ok(true),
            StatusCode::BAD_REQUEST | StatusCode::GONE | StatusCode::UNPROCESSABLE_ENTITY => {
                Ok(false)
            }
            status => Err(status_error(status)),
        }
    }

    /// Waits for a redelivery that has just been requested. Returns the problem if the gateway is still unreachable.
    async fn check_reachable(
        &mut self,
        event: &Missed,
        requested_at: u64,
    ) -> Result<Option<String>, RecoveryError> {
        for poll in 0..MAX_TRIAL_POLLS {
            sleep(Duration::from_millis(250 << poll)).await;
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

/// `every` is the time between two scheduled runs.
pub(super) async fn recover(
    api: &mut ProviderApi<'_>,
    webhook: &str,
    run: &Run<'_>,
    (log, every): (&mut RequestLog, Duration),
) -> Result<Searched, RecoveryError> {
    let path = format!("{webhook}/deliveries");
    let mut webhook = Webhook { api, path, run };
    let (mut missed, mut is_reachable) = webhook.list_missed().await?;
    for event in &mut missed {
        event.requests = event
            .requests
            .max(log.0.get(&event.first.guid).copied().unwrap_or_default());
    }
    // GitHub Enterprise Server redelivers for the longest time.
    log.0.retain(|_, requests| {
        requests.latest_at + millis(Duration::from_hours(7 * 24)) > run.now()
    });
    // While the gateway is unreachable, the first request is a trial. The events take turns, so that none uses up its requests.
    let trial_index = (0..missed.len()).min_by_key(|index| missed[*index].requests.count);
    if let Some(index) = trial_index.filter(|_| !is_reachable) {
        missed[..=index].rotate_right(1);
    }
    let has_failed_redelivery = missed.iter().any(|event| event.requests.count > 0);
    let mut search_result = Searched::default();
    for mut event in missed {
        let is_due = run.is_requested || event.requests.due_at(every) <= run.now();
        if event.requests.count >= MAX_REDELIVERIES && !run.is_requested {
            run.update_counts(|counts| counts.abandoned += 1);
            continue;
        } else if !is_due || search_result.problem.is_some() {
            // It is left to a later run.
        } else if webhook.has_arrived(&event.first).await? {
            run.update_counts(|counts| counts.known += 1);
            continue;
        } else if run.only_counts {
            run.count_recovered();
            continue;
        } else {
            let requested_at = run.now();
            let is_granted = webhook.redeliver(&event.first).await?;
            let requests = Requests {
                count: event.requests.count + 1,
                latest_at: requested_at,
            };
            log.0.insert(event.first.guid.clone(), requests);
            if is_granted {
                run.count_recovered();
            } else {
                run.update_counts(|counts| counts.abandoned += 1);
            }
            if is_granted && !std::mem::replace(&mut is_reachable, true) {
                search_result.problem = webhook.check_reachable(&event, requested_at).await?;
            }
            event.requests = requests;
        }
        let unfinished = Unfinished {
            since: event.first.delivered_at.0,
            due_at: event.requests.due_at(every),
        };
        search_result.unfinished = Unfinished::merge(search_result.unfinished, Some(unfinished));
    }
    if !is_reachable && has_failed_redelivery && !run.only_counts {
        search_result.problem = Some(format!(
            "a redelivery has failed, and no delivery has succeeded since{UNREACHABLE_HINT}"
        ));
    }
    Ok(search_result)
}

#[cfg(test)]
mod tests {
    use super::*;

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
