//! The S3 client of the payload store, of warehouse stages and of a configuration in S3.
//!
//! `object_store` builds the requests and parses the responses. Each operation is one attempt, because the callers
//! differ in their timeouts and retries.

mod error;
mod object;
#[cfg(test)]
mod tests;
mod transport;

use std::sync::Arc;
use std::time::SystemTime;

use aws_credential_types::Credentials;
use aws_smithy_types::body::SdkBody;
use bytes::Bytes;
pub use error::S3Error;
use error::element_text;
use http::header::CONTENT_LENGTH;
use http::{HeaderMap, Request};
use hyper_util::client::legacy::ResponseFuture;
pub use object::S3Object;
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore as _};
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore as _, ObjectStoreExt as _};
use transport::Transport;

use crate::endpoint::{Service, bucket_url};
use crate::reader::{ReadError, ReadSession};

/// Access to a bucket for one operation, including its retries.
#[derive(Clone)]
pub struct Bucket {
    /// The bucket's name.
    pub name: String,
    /// The URL that keys are relative to, without a trailing slash.
    pub url: String,
    /// The bucket's region.
    pub region: String,
    /// The credentials that sign the requests.
    pub credentials: Credentials,
    /// The time of signing.
    pub time: SystemTime,
    /// Sends a signed request.
    pub send: Arc<dyn Fn(Request<Bytes>) -> ResponseFuture + Send + Sync>,
}

impl Bucket {
    /// Uses the endpoint, credentials and connections of a session. `region` defaults to the configured region.
    pub fn new(
        session: &ReadSession<'_>,
        name: &str,
        region: Option<&str>,
    ) -> Result<Self, ReadError> {
        let region = session.region(region)?;
        let client = session.reader.http.clone();
        Ok(Self {
            name: name.to_owned(),
            url: match session.endpoint(Service::S3) {
                Some(endpoint) => format!("{endpoint}/{name}"),
                None => bucket_url(&session.host(Service::S3, region)?, name),
            },
            region: region.to_owned(),
            credentials: session.credentials.clone(),
            time: session.reader.now(),
            send: Arc::new(move |request| client.request(request.map(SdkBody::from))),
        })
    }

    /// Creates or replaces an object. `headers` and a checksum are added to the request.
    pub async fn put(self, key: &str, body: Bytes, headers: HeaderMap) -> Result<(), S3Error> {
        let mut transport = Transport::new(self);
        transport.headers = headers;
        transport.sends_checksum = true;
        transport
            .store()?
            .put(&object_path(key)?, body.into())
            .await?;
        Ok(())
    }

    /// Returns an object and its ETag. The content is cut off once it exceeds `limit` bytes.
    pub async fn get(
        self,
        key: &str,
        limit: usize,
        if_none_match: Option<String>,
    ) -> Result<(Bytes, Option<String>), S3Error> {
        let mut transport = Transport::new(self);
        transport.limit = limit;
        let options = GetOptions {
            if_none_match,
            ..GetOptions::default()
        };
        let mut object = transport
            .store()?
            .get_opts(&object_path(key)?, options)
            .await?;
        let etag = object.meta.e_tag.take();
        Ok((object.bytes().await?, etag))
    }

    /// Copies an object within the bucket.
    pub async fn copy(self, from: &str, to: &str) -> Result<(), S3Error> {
        let mut transport = Transport::new(self);
        // S3 sends status 200 before it copies, and `object_store` would take an empty body for a success.
        transport.prepare_body = |xml| xml_document(&xml, "CopyObjectResult").map(Bytes::from);
        Ok(transport
            .store()?
            .copy(&object_path(from)?, &object_path(to)?)
            .await?)
    }

    /// Deletes an object.
    pub async fn delete(self, key: &str) -> Result<(), S3Error> {
        Ok(Transport::new(self)
            .store()?
            .delete(&object_path(key)?)
            .await?)
    }

    /// Returns one page of the objects whose keys start with `prefix`.
    pub async fn list(
        self,
        prefix: &str,
        page_token: Option<String>,
    ) -> Result<PaginatedListResult, S3Error> {
        let mut transport = Transport::new(self);
        transport.prepare_body =
            |xml| Ok(without_invalid_keys(&xml_document(&xml, "ListBucketResult")?).into());
        let options = PaginatedListOptions {
            page_token,
            ..PaginatedListOptions::default()
        };
        Ok(transport
            .store()?
            .list_paginated(Some(prefix), options)
            .await?)
    }

    /// Returns the XML of the lifecycle configuration. `object_store` does not have this operation.
    pub async fn lifecycle(self) -> Result<Bytes, S3Error> {
        let request = Request::get(format!("{}/?lifecycle", self.url)).body(Bytes::new());
        let request = request.map_err(S3Error::invalid)?;
        Ok(Transport::new(self).send(request).await?.into_body())
    }

    /// Creates the bucket. Fails with `BucketAlreadyOwnedByYou` if it exists outside `us-east-1`.
    pub async fn create(self) -> Result<(), S3Error> {
        let xml = match &*self.region {
            "us-east-1" => String::new(),
            region => format!(
                "<CreateBucketConfiguration><LocationConstraint>{region}</LocationConstraint></CreateBucketConfiguration>"
            ),
        };
        self.put_xml("", xml).await
    }

    /// Replaces the lifecycle configuration with a rule that expires the objects below `prefix`, which must need no escaping.
    pub async fn expire(self, prefix: &str, days: u32) -> Result<(), S3Error> {
        let xml = format!(
            "<LifecycleConfiguration><Rule><ID>hookgate</ID><Filter><Prefix>{prefix}</Prefix></Filter><Status>Enabled</Status>\
             <Expiration><Days>{days}</Days></Expiration></Rule></LifecycleConfiguration>"
        );
        self.put_xml("?lifecycle", xml).await
    }

    async fn put_xml(self, query: &str, xml: String) -> Result<(), S3Error> {
        let request =
            Request::put(format!("{}/{query}", self.url)).header(CONTENT_LENGTH, xml.len());
        let request = request.body(xml.into()).map_err(S3Error::invalid)?;
        let mut transport = Transport::new(self);
        transport.sends_checksum = true;
        transport.send(request).await.map(drop)
    }
}

/// Converts a key without changing it. `Path::from` would escape characters, and `Path::parse` strips slashes.
fn object_path(key: &str) -> Result<Path, S3Error> {
    let path = Path::parse(key).ok().filter(|path| path.as_ref() == key);
    path.ok_or_else(|| S3Error::Invalid(format!("the key {key:?} is not supported")))
}

/// Returns a response as text, if it has the element `root`.
fn xml_document(xml: &[u8], root: &str) -> Result<String, S3Error> {
    let xml = String::from_utf8_lossy(xml);
    if !xml.contains(&format!("<{root}")) {
        return Err(S3Error::Invalid(format!("the response is not a {root}")));
    }
    Ok(xml.into_owned())
}

/// Removes keys that Hookgate never writes from a listing. One key such as `a//b` would fail the whole page in
/// `object_store`, and a folder's marker would lose its slash.
fn without_invalid_keys(xml: &str) -> String {
    let is_valid = |key: &str| !key.contains('&') && object_path(key).is_ok();
    xml.split_inclusive("</Contents>")
        .map(|part| match part.split_once("<Contents>") {
            Some((before, entry)) if !element_text(entry, "<Key>").is_some_and(is_valid) => before,
            _ => part,
        })
        .collect()
}
