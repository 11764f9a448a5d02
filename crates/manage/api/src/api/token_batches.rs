//! Finds out in batches whether the store has the tokens that this process does not know.
//!
//! One batch runs at a time, and the next takes all tokens that have arrived meanwhile. A valid token therefore waits for at
//! most two batches, however many wrong ones arrive. A batch starts after its requests, so it finds a token that another
//! process has just created.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::http::StatusCode;
use tokio::sync::oneshot;

use crate::keys::TokenDigest;
use crate::problem::{ApiError, ApiResult};

/// A token, and the channel for the result of [`TokenBatches::find_owner`].
type WaitingToken = (TokenDigest, oneshot::Sender<ApiResult<Option<String>>>);

#[derive(Default)]
pub(super) struct TokenBatches {
    waiting: Mutex<Vec<WaitingToken>>,
    running: tokio::sync::Mutex<()>,
}

impl TokenBatches {
    fn lock_waiting(&self) -> MutexGuard<'_, Vec<WaitingToken>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the token's tenant, which is empty for the other roles, or `None` if the store does not have the token.
    /// If this token is the first of its batch, `look_up` finds the tenants for the whole batch.
    pub async fn find_owner<F>(
        self: &Arc<Self>,
        token: TokenDigest,
        look_up: impl FnOnce(Vec<TokenDigest>) -> F + Send + 'static,
    ) -> ApiResult<Option<String>>
    where
        F: Future<Output = ApiResult<HashMap<TokenDigest, String>>> + Send + 'static,
    {
        let (sender, result) = oneshot::channel();
        let is_first = {
            let mut waiting = self.lock_waiting();
            waiting.push((token, sender));
            waiting.len() == 1
        };
        if is_first {
            let batches = Arc::clone(self);
            // The batch must continue if this client disconnects.
            tokio::spawn(async move {
                let _running = batches.running.lock().await;
                let mut batch = std::mem::take(&mut *batches.lock_waiting());
                batch.retain(|(_, sender)| !sender.is_closed());
                let tokens: Vec<_> = batch.iter().map(|(token, _)| *token).collect();
                let lookup_result = look_up(tokens).await;
                respond(batch, lookup_result);
            });
        }
        result.await.map_err(|_| {
            ApiError::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                "the operation failed unexpectedly",
            )
        })?
    }
}

fn respond(batch: Vec<WaitingToken>, found: ApiResult<HashMap<TokenDigest, String>>) {
    let found = found.map_err(|error| {
        let status = error.status();
        let details = error.into_details();
        match details.hint {
            Some(hint) => (status, format!("{}\nhint: {hint}", details.detail)),
            None => (status, details.detail),
        }
    });
    for (token, sender) in batch {
        let _ = sender.send(match &found {
            Ok(owners) => Ok(owners.get(&token).cloned()),
            Err((status, message)) => Err(ApiError::new(*status, message.clone())),
        });
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    use tokio::sync::Semaphore;
    use tokio::task::{JoinHandle, yield_now};

    use super::*;

    /// Each lookup reads the tokens, and then waits for a permit.
    struct SlowStore {
        tokens: Mutex<HashMap<TokenDigest, String>>,
        lookups: AtomicUsize,
        permits: Semaphore,
    }

    fn request(
        batches: &Arc<TokenBatches>,
        store: &Arc<SlowStore>,
        secret: &str,
    ) -> JoinHandle<Option<String>> {
        let token = TokenDigest::new(secret.as_bytes());
        let batches = Arc::clone(batches);
        let store = Arc::clone(store);
        let look_up = move |wanted: Vec<TokenDigest>| async move {
            let mut found = store.tokens.lock().unwrap().clone();
            found.retain(|token, _| wanted.contains(token));
            store.lookups.fetch_add(1, SeqCst);
            store.permits.acquire().await.unwrap().forget();
            Ok::<_, ApiError>(found)
        };
        tokio::spawn(async move { batches.find_owner(token, look_up).await.unwrap() })
    }

    #[tokio::test]
    async fn a_new_token_behind_many_wrong_ones_waits_for_two_lookups() {
        let batches = Arc::new(TokenBatches::default());
        let store = Arc::new(SlowStore {
            tokens: Mutex::default(),
            lookups: AtomicUsize::new(0),
            permits: Semaphore::new(0),
        });
        let disconnecting_request = request(&batches, &store, "first");
        while store.lookups.load(SeqCst) == 0 {
            yield_now().await;
        }
        disconnecting_request.abort();
        let new_token_digest = TokenDigest::new(b"new");
        store
            .tokens
            .lock()
            .unwrap()
            .insert(new_token_digest, "acme".into());
        let invalid_requests: Vec<_> = (0..1000)
            .map(|n| request(&batches, &store, &format!("wrong-{n}")))
            .collect();
        let valid_request = request(&batches, &store, "new");
        while batches.lock_waiting().len() <= invalid_requests.len() {
            yield_now().await;
        }
        store.permits.add_permits(2);
        assert_eq!(valid_request.await.unwrap().as_deref(), Some("acme"));
        for rejected in invalid_requests {
            assert_eq!(rejected.await.unwrap(), None);
        }
        assert_eq!(store.lookups.load(SeqCst), 2);
    }
}
