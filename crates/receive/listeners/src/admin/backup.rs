//! Serves `/backup`, which streams snapshots of the embedded stores that this process has open.

use std::convert::Infallible;
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hookgate_backup::snapshot::StoreSnapshots;
use hookgate_backup::store::BackupStore;
use hookgate_embedded::Embedded;
use hookgate_interfaces::Backend;
use hookgate_process::admin::{self, AdminResponse};
use hookgate_worker::hosted::WorkerInstance;
use http::request::Parts;
use http::{HeaderValue, Method, Response, StatusCode, header};
use http_body_util::StreamBody;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::Frame;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::spawn_blocking;

use super::AdminHandler;
use crate::activity::StreamedResponse;

/// The admin route that streams a backup.
pub const PATH: &str = "/backup";

/// The media type of the stream. Its version must change whenever the encoding does.
pub const MEDIA_TYPE: &str = "application/vnd.hookgate.backup.v2";

/// The media type that earlier releases send. That encoding lacks only the records for files.
pub const EARLIER_MEDIA_TYPE: &str = "application/vnd.hookgate.backup.v1";

/// The response header that names a store in the stream. It is repeated for each store.
pub const INCLUDED_HEADER: &str = "hookgate-included";

/// The response header that names a store that a complete backup needs, but that this process does not have open.
pub const OMITTED_HEADER: &str = "hookgate-omitted";

/// The maximum size of a chunk of the response, in bytes.
const MAX_CHUNK_BYTES: usize = 256 << 10;

/// The maximum number of chunks that wait for the client.
const BUFFERED_CHUNKS: usize = 4;

/// How long a client may take to accept one chunk before its snapshots are released.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

type StreamResponse = Response<UnsyncBoxBody<Bytes, Infallible>>;

/// The stores and state of `/backup`.
pub struct BackupEndpoint {
    data: Option<Arc<Embedded>>,
    /// The configured directory of the parking file, whether or not this process has it open.
    parking: Option<PathBuf>,
    /// Closed when the listener shuts down, which must not wait for a backup.
    stop: watch::Receiver<()>,
    /// One permit, so that only one backup runs at a time.
    running: Arc<Semaphore>,
}

impl BackupEndpoint {
    /// Collects the stores that this process can copy.
    pub fn new(
        data: Option<Arc<Embedded>>,
        parking: Option<PathBuf>,
        stop: watch::Receiver<()>,
    ) -> Self {
        Self {
            data,
            parking,
            stop,
            running: Arc::new(Semaphore::new(1)),
        }
    }
}

impl<B: Backend> AdminHandler<B> {
    /// Enables `/backup`.
    #[must_use]
    pub fn with_backups(self, endpoint: BackupEndpoint) -> Self {
        Self {
            backups: Some(endpoint),
            ..self
        }
    }

    pub(super) async fn handle_backup(&self, head: &Parts) -> StreamResponse {
        let to_stream_response = |response: AdminResponse| response.map(UnsyncBoxBody::new);
        if let Err(denied) = self.authorize(head) {
            return to_stream_response(denied.response());
        }
        let Some(endpoint) = &self.backups else {
            return to_stream_response(admin::not_found());
        };
        if head.method != Method::GET {
            let status = StatusCode::METHOD_NOT_ALLOWED;
            return to_stream_response(admin::text(status, "method not allowed\n"));
        }
        let Ok(permit) = Arc::clone(&endpoint.running).try_acquire_owned() else {
            let status = StatusCode::CONFLICT;
            return to_stream_response(admin::text(status, "another backup is in progress\n"));
        };
        let data = endpoint.data.clone();
        let worker = Arc::clone(&self.worker);
        let snapshot_task = spawn_blocking(move || {
            let parking = worker.get().and_then(WorkerInstance::parking_file);
            StoreSnapshots::take(data.as_deref(), parking).map(|taken| (taken, permit))
        });
        let reason = match snapshot_task.await {
            Ok(Ok((snapshots, permit))) => return self.stream_backup(endpoint, snapshots, permit),
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        self.gateway.telemetry.count_backup(false);
        to_stream_response(admin::text(StatusCode::SERVICE_UNAVAILABLE, reason + "\n"))
    }

    /// Returns whether a store that this process does not have open may nevertheless contain data.
    fn may_exist_elsewhere(&self, endpoint: &BackupEndpoint, store: BackupStore) -> bool {
        match store {
            BackupStore::Data => !self.is_gateway,
            BackupStore::Parking => endpoint.parking.as_ref().is_some_and(|directory| {
                directory
                    .join(store.file_name())
                    .try_exists()
                    .unwrap_or(true)
            }),
        }
    }

    fn stream_backup(
        &self,
        endpoint: &BackupEndpoint,
        snapshots: StoreSnapshots,
        permit: OwnedSemaphorePermit,
    ) -> StreamResponse {
        let (chunks, mut receiver) = mpsc::channel::<Bytes>(BUFFERED_CHUNKS);
        let frames = futures_util::stream::poll_fn(move |context| {
            let next_chunk = receiver.poll_recv(context);
            next_chunk.map(|chunk| chunk.map(|chunk| Ok::<_, Infallible>(Frame::data(chunk))))
        });
        let mut response = Response::new(UnsyncBoxBody::new(StreamBody::new(frames)));
        let headers = response.headers_mut();
        let included_stores = snapshots.stores();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
        for store in BackupStore::ALL {
            if included_stores.contains(&store) {
                headers.append(INCLUDED_HEADER, HeaderValue::from_static(store.name()));
            } else if self.may_exist_elsewhere(endpoint, store) {
                headers.append(OMITTED_HEADER, HeaderValue::from_static(store.name()));
            }
        }
        let in_flight = StreamedResponse::default();
        response.extensions_mut().insert(in_flight.clone());
        let writer = ChunkWriter {
            chunks,
            stop: endpoint.stop.clone(),
            runtime: Handle::current(),
        };
        let telemetry = Arc::clone(&self.gateway.telemetry);
        spawn_blocking(move || {
            let mut writer = BufWriter::with_capacity(MAX_CHUNK_BYTES, writer);
            let is_sent = snapshots.send(&mut writer).is_ok();
            drop((permit, in_flight));
            telemetry.count_backup(is_sent);
            // This ends the response. Dropping the `BufWriter` itself would wait for a stalled client once more.
            drop(writer.into_parts());
        });
        response
    }
}

/// Passes bytes from a blocking thread to the response body.
struct ChunkWriter {
    chunks: mpsc::Sender<Bytes>,
    stop: watch::Receiver<()>,
    runtime: Handle,
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = bytes.len().min(MAX_CHUNK_BYTES);
        let chunk = Bytes::copy_from_slice(&bytes[..length]);
        let chunks = &self.chunks;
        let stop = &mut self.stop;
        let is_sent = self.runtime.block_on(async {
            tokio::select! {
                biased;
                _ = stop.changed() => false,
                sent = chunks.send_timeout(chunk, STALL_TIMEOUT) => sent.is_ok(),
            }
        });
        if is_sent {
            Ok(length)
        } else {
            Err(io::ErrorKind::ConnectionAborted.into())
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shutdown_ends_the_wait_for_a_stalled_client() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let (chunks, _unread) = mpsc::channel(1);
        let (running, stop) = watch::channel(());
        let mut writer = ChunkWriter {
            chunks,
            stop,
            runtime: runtime.handle().clone(),
        };
        writer.write_all(b"buffered").unwrap();
        drop(running);
        writer.write_all(b"waits").unwrap_err();
    }
}
