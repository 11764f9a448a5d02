//! Serves the management API and the console on one of the gateway's listeners.

use std::sync::Arc;

use hookgate_api::ApiBody;
use hookgate_console::Console;
use http::{Request, Response};
use hyper::body::{Body as _, Incoming};

use super::{ConnectionInfo, RequestHandler, close_if_body_unread};

impl RequestHandler for Console {
    type Body = ApiBody;

    async fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        connection: &ConnectionInfo,
    ) -> Response<ApiBody> {
        let version = request.version();
        let has_body = !request.body().is_end_stream();
        let response = self.respond(request, connection.peer).await;
        // A request may be rejected before its body has been read.
        let is_unread = has_body && !response.status().is_success();
        close_if_body_unread(response, version, is_unread)
    }
}
