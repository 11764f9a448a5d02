//! Converts an [`HttpResponse`] into the response type that hyper sends.

use hookgate_ingest::outcome::HttpResponse;
use http::Response;

#[cfg(not(feature = "failpoints"))]
/// The body of a response to a delivery.
pub type ResponseBody = http_body_util::Full<bytes::Bytes>;
#[cfg(feature = "failpoints")]
pub use torn::ResponseBody;

/// Builds the response to a delivery. The headers were validated when they were created. If one is invalid
/// nevertheless, the response has only the status, without headers or body.
pub(super) fn build_response(
    response: HttpResponse,
    delivery: uuid::Uuid,
) -> Response<ResponseBody> {
    let mut builder = Response::builder().status(response.status);
    if !delivery.is_nil() {
        builder = builder.header("hookgate-delivery", delivery.to_string());
    }
    for (name, value) in response.headers {
        builder = builder.header(name, value);
    }
    let body = ResponseBody::from(response.body);
    builder.body(body).unwrap_or_else(|_| {
        let mut empty_response = Response::new(ResponseBody::from(bytes::Bytes::new()));
        *empty_response.status_mut() =
            http::StatusCode::from_u16(response.status).unwrap_or_default();
        empty_response
    })
}

/// A response body with a fail point in the middle, so that tests can kill the process during a response.
#[cfg(feature = "failpoints")]
mod torn {
    use std::convert::Infallible;
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use bytes::Bytes;
    use hookgate_interfaces::failpoint;
    use hyper::body::{Body, Frame, SizeHint};

    /// A body that is sent in two halves, with a fail point between them.
    pub struct ResponseBody {
        rest: Bytes,
        /// The half that is sent before the fail point. The body then yields once, so that the connection flushes it.
        head: Option<Bytes>,
        waited: bool,
    }

    impl From<Bytes> for ResponseBody {
        fn from(mut rest: Bytes) -> Self {
            let head = Some(rest.split_to(rest.len() / 2)).filter(|head| !head.is_empty());
            Self {
                rest,
                head,
                waited: false,
            }
        }
    }

    impl Body for ResponseBody {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            context: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            if let Some(head) = self.head.take() {
                return Poll::Ready(Some(Ok(Frame::data(head))));
            }
            if self.rest.is_empty() {
                return Poll::Ready(None);
            }
            if !self.waited {
                self.waited = true;
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            failpoint::here(failpoint::INSIDE_ANSWER);
            let rest = std::mem::take(&mut self.rest);
            Poll::Ready(Some(Ok(Frame::data(rest))))
        }

        fn is_end_stream(&self) -> bool {
            self.head.is_none() && self.rest.is_empty()
        }

        fn size_hint(&self) -> SizeHint {
            SizeHint::with_exact(
                (self.rest.len() + self.head.as_ref().map_or(0, Bytes::len)) as u64,
            )
        }
    }
}
