//! Serves the management API and the console on one of the gateway's listeners.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use hookgate_console::Console;
use hookgate_control::ApiBody;
use http::{Request, Response};
use hyper::body::{Body as _, Incoming};

use super::{MemoryAccount, RequestHandler, closing};

impl RequestHandler for Console {
    type Body = ApiBody;

    const NEEDS_PEER: bool = true;

    async fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        _: &Arc<MemoryAccount>,
    ) -> Response<ApiBody> {
        let (version, has_body) = (request.version(), !request.body().is_end_stream());
        let peer = request.extensions().get::<IpAddr>().copied();
        let response = self
            .respond(request, peer.unwrap_or(Ipv4Addr::UNSPECIFIED.into()))
            .await;
        // A request may be rejected before its body has been read.
        let is_unread = has_body && !response.status().is_success();
        closing(response, version, is_unread)
    }
}
