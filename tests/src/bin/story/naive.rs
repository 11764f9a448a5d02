//! Building blocks for the naive implementations: an HTTP endpoint without the gateway, and a queue client without the
//! worker.

use std::net::SocketAddr;

use aws_sdk_sqs::config::{Credentials, Region};
use aws_sdk_sqs::types::Message;
use aws_sdk_sqs::{Client, Config};
use bytes::Bytes;
use hookgate_tests::wait::Failure;
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

use crate::stage::{ACCESS_KEY, Instance, SECRET};

/// Serves a handler on a free port. As in Express, the handler keeps running after the client disconnects.
pub async fn endpoint<F>(
    handler: impl Fn(HeaderMap, Bytes) -> F + Copy + Send + Sync + 'static,
) -> Result<SocketAddr, Failure>
where
    F: Future<Output = StatusCode> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let service = service_fn(move |request: Request<Incoming>| async move {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let mut response = Response::new(Empty::<Bytes>::new());
        *response.status_mut() = tokio::spawn(handler(head.headers, body)).await?;
        Ok::<_, Failure>(response)
    });
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    Ok(address)
}

/// A plain AWS SDK client for a gateway's queue.
pub struct Queue {
    sqs: Client,
    url: String,
}

impl Queue {
    pub fn for_site(site: &Instance) -> Self {
        let config = Config::builder()
            .behavior_version_latest()
            .region(Region::new("us-east-1"))
            .endpoint_url(&site.endpoint)
            .credentials_provider(Credentials::new(ACCESS_KEY, SECRET, None, None, "story"))
            .http_client(aws_smithy_http_client::Builder::new().build_http());
        Self {
            sqs: Client::from_conf(config.build()),
            url: site.queue_url(),
        }
    }

    pub async fn batch(&self) -> Result<Vec<Message>, Failure> {
        let receive = self.sqs.receive_message().queue_url(&self.url);
        let receive = receive.max_number_of_messages(10).wait_time_seconds(20);
        Ok(receive.send().await?.messages.unwrap_or_default())
    }

    pub async fn acknowledge(&self, message: Message) -> Result<(), Failure> {
        let delete = self.sqs.delete_message().queue_url(&self.url);
        let delete = delete.set_receipt_handle(message.receipt_handle);
        Ok(delete.send().await.map(drop)?)
    }
}

pub fn body(message: &Message) -> &[u8] {
    message.body().unwrap_or_default().as_bytes()
}
