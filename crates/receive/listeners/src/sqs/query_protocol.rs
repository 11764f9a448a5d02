//! Recognizes clients of the older Query protocol of SQS, and formats errors as the XML that they can read. No operation
//! is served over that protocol.

use http::header;
use http::request::Parts;

/// Returns whether a request uses the Query protocol, which names the operation in a form or in the query string.
pub(super) fn is_used_by(head: &Parts) -> bool {
    const FORM_CONTENT_TYPE: &[u8] = b"application/x-www-form-urlencoded";
    let content_type = head.headers.get(header::CONTENT_TYPE);
    let content_type = content_type
        .and_then(|content_type| content_type.as_bytes().get(..FORM_CONTENT_TYPE.len()));
    let is_form = content_type
        .is_some_and(|content_type| content_type.eq_ignore_ascii_case(FORM_CONTENT_TYPE));
    let mut parameters = head.uri.query().unwrap_or_default().split('&');
    let has_action = parameters.any(|parameter| parameter.starts_with("Action="));
    !head.headers.contains_key("x-amz-target") && (is_form || has_action)
}

/// Returns the body of an error response. `side` is `Sender` or `Receiver`.
pub(super) fn error_document(side: &str, code: &str, message: &str, request_id: &str) -> String {
    let message = message
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;");
    format!(
        "<?xml version=\"1.0\"?><ErrorResponse xmlns=\"http://queue.amazonaws.com/doc/2012-11-05/\">\
         <Error><Type>{side}</Type><Code>{code}</Code><Message>{message}</Message><Detail/></Error>\
         <RequestId>{request_id}</RequestId></ErrorResponse>"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_form_or_an_action_without_a_target_is_the_query_protocol() {
        let form = "application/x-www-form-urlencoded; charset=utf-8";
        for (uri, media, has_target, expected) in [
            ("/", form, false, true),
            ("/?Version=2012-11-05&Action=ListQueues", "", false, true),
            ("/", form, true, false),
            ("/", "application/x-amz-json-1.0", false, false),
        ] {
            let mut request = http::Request::post(uri).header("content-type", media);
            if has_target {
                request = request.header("x-amz-target", "AmazonSQS.ListQueues");
            }
            let (head, ()) = request.body(()).unwrap().into_parts();
            assert_eq!(is_used_by(&head), expected, "{uri} {media}");
        }
    }

    #[test]
    fn markup_in_a_message_is_escaped() {
        let document = error_document("Sender", "Code", "<a&b>", "1");
        assert!(
            document.contains("<Message>&lt;a&amp;b&gt;</Message>"),
            "{document}"
        );
    }
}
