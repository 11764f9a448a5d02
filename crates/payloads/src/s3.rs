//! Stores objects below a prefix in S3.

use std::io;

use async_trait::async_trait;
use aws_smithy_xml::decode::{Document, ScopedDecoder, try_data};
use bytes::Bytes;
use hookgate_aws::AwsSettings;
use hookgate_aws::bucket::BucketClient;
use http::Request;
use http::header::CONTENT_LENGTH;
use http::request::Builder;

use crate::objects::{ListedObject, Objects};

/// The maximum size of an XML response. A page of a listing has up to 1,000 keys of up to 1,024 bytes.
const MAX_XML: usize = 4 << 20;

pub(crate) struct S3Objects {
    client: BucketClient,
    bucket: String,
    prefix: String,
}

/// Calls `visit` with the name and the decoder of each child of an element.
pub(crate) fn children(
    element: &mut ScopedDecoder<'_, '_>,
    mut visit: impl FnMut(&str, &mut ScopedDecoder<'_, '_>),
) {
    while let Some(mut child) = element.next_tag() {
        let name = child.start_el().local().to_owned();
        visit(&name, &mut child);
    }
}

/// Like [`children`], for a document. Fails unless its root element has the name `root`.
pub(crate) fn read_xml(
    xml: &[u8],
    root: &str,
    visit: impl FnMut(&str, &mut ScopedDecoder<'_, '_>),
) -> io::Result<()> {
    let mut document = Document::try_from(xml).map_err(io::Error::other)?;
    let element = document
        .root_element()
        .ok()
        .filter(|element| element.start_el().local() == root);
    children(
        &mut element.ok_or_else(|| io::Error::other(format!("the response is not a {root}")))?,
        visit,
    );
    Ok(())
}

pub(crate) fn text(element: &mut ScopedDecoder<'_, '_>) -> String {
    try_data(element).unwrap_or_default().into_owned()
}

impl S3Objects {
    pub fn new(bucket: &str, prefix: &str, aws: &AwsSettings) -> Self {
        Self {
            client: BucketClient::new(bucket, aws.clone()),
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
        }
    }

    fn path(&self, key: &str) -> String {
        format!("/{}{key}", self.prefix)
    }

    async fn send(&self, request: Builder, body: Bytes, limit: usize) -> io::Result<Option<Bytes>> {
        let request = request.body(body).map_err(io::Error::other)?;
        self.client
            .send(request, limit)
            .await
            .map_err(io::Error::other)
    }

    /// Returns the XML of the bucket's lifecycle configuration, if it has one.
    pub async fn lifecycle(&self) -> io::Result<Option<Bytes>> {
        self.send(Request::get("/?lifecycle"), Bytes::new(), MAX_XML)
            .await
    }
}

#[async_trait]
impl Objects for S3Objects {
    async fn put(&self, key: &str, bytes: Bytes) -> io::Result<()> {
        let request = Request::put(self.path(key)).header(CONTENT_LENGTH, bytes.len());
        self.send(request, bytes, 0)
            .await?
            .map(drop)
            .ok_or(io::ErrorKind::NotFound.into())
    }

    async fn get(&self, key: &str, limit: usize) -> io::Result<Option<Bytes>> {
        self.send(Request::get(self.path(key)), Bytes::new(), limit)
            .await
    }

    async fn copy(&self, from: &str, to: &str) -> io::Result<bool> {
        let request = Request::put(self.path(to))
            .header(CONTENT_LENGTH, 0)
            .header(
                "x-amz-copy-source",
                format!("{}{}", self.bucket, self.path(from)),
            );
        match self.send(request, Bytes::new(), MAX_XML).await {
            // S3 reports a failure during the copy in the body of a response with status 200.
            Ok(Some(xml)) => {
                read_xml(xml.trim_ascii(), "CopyObjectResult", |_, _| {}).map(|()| true)
            }
            Ok(None) => Ok(false),
            // Some compatible servers report a missing source as an invalid argument.
            Err(error) => self.get(from, 0).await?.map_or(Ok(false), |_| Err(error)),
        }
    }

    async fn delete(&self, key: &str) -> io::Result<()> {
        self.send(Request::delete(self.path(key)), Bytes::new(), 0)
            .await
            .map(drop)
    }

    async fn list(
        &self,
        prefix: &str,
        token: Option<String>,
    ) -> io::Result<(Vec<ListedObject>, Option<String>)> {
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(token.map(|token| ("continuation-token", token)))
            .extend_pairs([("list-type", "2"), ("prefix", &self.path(prefix)[1..])])
            .finish();
        let xml = self
            .send(Request::get(format!("/?{query}")), Bytes::new(), MAX_XML)
            .await?;
        let (mut objects, mut next) = (Vec::new(), None);
        read_xml(
            &xml.unwrap_or_default(),
            "ListBucketResult",
            |name, element| match name {
                "NextContinuationToken" => {
                    next = Some(text(element)).filter(|token| !token.is_empty());
                }
                "Contents" => {
                    let (mut key, mut size) = (String::new(), 0);
                    children(element, |name, element| match name {
                        "Key" => key = text(element),
                        "Size" => size = text(element).parse().unwrap_or(0),
                        _ => {}
                    });
                    objects.extend(key.strip_prefix(&self.prefix).map(|key| ListedObject {
                        key: key.to_owned(),
                        size,
                    }));
                }
                _ => {}
            },
        )?;
        Ok((objects, next))
    }
}
