//! Reads a request's body within the limits on size, time and memory.

use std::time::Duration;

use bytes::Bytes;
use hookgate_interfaces::Backend;
use hookgate_net::limits::ConnectionLimits;
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use tokio::time::{Instant, timeout, timeout_at};

use super::Ingress;
use super::early_reject::EarlyReject;
use super::large::BYTES_PER_TURN;
use crate::RequestHandler as _;
use crate::budget::BudgetShare;

/// How long a large body waits for room in the memory budget.
const LARGE_BODY_WAIT: Duration = Duration::from_mins(1);

/// How much of a large body must arrive before memory is reserved for the rest.
const LARGE_BODY_PREFIX_BYTES: usize = 64 << 10;

/// Counts a body's bytes as they arrive, because the declared length may be false.
struct BodyReader {
    body: Incoming,
    announced: Option<u64>,
    max_body: usize,
    read: usize,
}

impl BodyReader {
    /// Returns the next bytes, which must arrive by `due`, or `None` at the end.
    async fn next(&mut self, due: Instant) -> Result<Option<Bytes>, EarlyReject> {
        let too_slow = EarlyReject::TooSlow {
            read: self.read,
            announced: self.announced,
        };
        let data = match timeout_at(due, self.body.frame()).await {
            Ok(None) => return Ok(None),
            Ok(Some(Ok(frame))) => frame.into_data().unwrap_or_default(),
            // After an error, the sender has disconnected or sent invalid HTTP, so it will not read the response.
            Ok(Some(Err(_))) | Err(_) => return Err(too_slow),
        };
        // An endless series of empty HTTP/2 frames is always ready, so `timeout_at` would never fire.
        if data.is_empty() && Instant::now() >= due {
            return Err(too_slow);
        }
        self.read += data.len();
        if self.read > self.max_body {
            return Err(EarlyReject::TooLarge {
                size: self.read as u64,
                max_body: self.max_body,
            });
        }
        Ok(Some(data))
    }
}

impl<B: Backend> Ingress<B> {
    /// Reads a body. One that arrives in a single frame is not copied.
    pub(super) async fn read(
        &self,
        body: Incoming,
        max_body: usize,
        started_at: Instant,
        share: &mut BudgetShare,
    ) -> Result<Bytes, EarlyReject> {
        let announced_size = body.size_hint().exact();
        let head_bytes = share.bytes();
        let is_large = announced_size > Some(self.limits.max_body as u64);
        let mut reader = BodyReader {
            body,
            announced: announced_size,
            max_body,
            read: 0,
        };
        let mut first_chunk = Bytes::new();
        let mut body_bytes = Vec::new();
        while let Some(data) = reader
            .next(self.read_deadline(started_at, reader.read))
            .await?
        {
            let bytes_read = first_chunk.len() + body_bytes.len();
            let capacity = self.capacity(bytes_read, body_bytes.capacity(), data.len());
            let must_wait = reader.read > self.limits.max_body
                || (is_large && (reader.read >= LARGE_BODY_PREFIX_BYTES || share.is_half_used()));
            if must_wait || !share.grow_to(head_bytes + capacity) {
                return if must_wait || is_large {
                    Box::pin(self.read_large(reader, [first_chunk, body_bytes.into(), data], share))
                        .await
                } else {
                    Err(EarlyReject::BudgetExhausted { read: bytes_read })
                };
            }
            if bytes_read == 0 {
                first_chunk = data;
            } else if !data.is_empty() {
                body_bytes.reserve_exact(capacity - body_bytes.len());
                body_bytes.extend_from_slice(&std::mem::take(&mut first_chunk));
                body_bytes.extend_from_slice(&data);
            }
        }
        Ok(if body_bytes.is_empty() {
            first_chunk
        } else {
            Bytes::from(body_bytes)
        })
    }

    /// Reads the rest of a body above `server.max_body`, after the parts `start`.
    async fn read_large(
        &self,
        mut reader: BodyReader,
        start: [Bytes; 3],
        share: &mut BudgetShare,
    ) -> Result<Bytes, EarlyReject> {
        let size = reader
            .announced
            .and_then(|size| size.try_into().ok())
            .unwrap_or(reader.max_body);
        let read = reader.read;
        let spare_buffers = self.buffers.join();
        timeout(
            LARGE_BODY_WAIT,
            share.reserve_large(size, self.max_waiting_streams()),
        )
        .await
        .ok()
        .flatten()
        .ok_or(EarlyReject::BudgetExhausted { read })?;
        let mut buffer = spare_buffers.take(size, reader.announced.is_some()).await;
        let body_bytes = &mut buffer.bytes;
        let mut started_at = Instant::now();
        let mut turn_ends = BYTES_PER_TURN;
        for part in start {
            body_bytes.extend_from_slice(&part);
        }
        // Others may be waiting for the room, so each MiB has only a tenth of the body timeout. The first has three tenths.
        let time_limit_for = |bytes: usize| {
            self.limits.body_timeout / 10 * u32::try_from(3 + (bytes >> 20)).unwrap_or(u32::MAX)
        };
        while let Some(data) = reader
            .next(started_at + time_limit_for(reader.read - read))
            .await?
        {
            body_bytes.extend_from_slice(&data);
            if body_bytes.len() >= turn_ends {
                turn_ends = body_bytes.len() + BYTES_PER_TURN;
                started_at += self.pacer.wait().await;
            } else {
                tokio::task::yield_now().await;
            }
        }
        Ok(Bytes::from_owner(buffer))
    }

    /// Returns the buffer capacity for the `read` bytes received so far plus `extra`. If the current capacity `current_capacity`
    /// is too small, it is at least doubled, up to `max_body`, so that the body is not copied for every frame.
    fn capacity(&self, read: usize, current_capacity: usize, extra: usize) -> usize {
        let needed_bytes = read + extra;
        if needed_bytes <= current_capacity || read == 0 {
            return needed_bytes.max(current_capacity);
        }
        needed_bytes
            .max(2 * current_capacity)
            .min(self.limits.max_body)
    }

    /// Returns the deadline for the next bytes of a body, given that `read` bytes have arrived.
    fn read_deadline(&self, started_at: Instant, read: usize) -> Instant {
        let ConnectionLimits {
            body_timeout,
            body_grace,
            min_body_rate,
            ..
        } = self.limits;
        let time_limit = match min_body_rate {
            0 => body_timeout,
            rate => {
                let ms = (read as u64).saturating_mul(1000) / rate as u64;
                body_timeout.min(body_grace + Duration::from_millis(ms))
            }
        };
        started_at + time_limit
    }
}
