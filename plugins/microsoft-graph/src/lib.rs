//! Verifies Microsoft Graph change notifications. Every item in `value` must contain the subscription's `clientState`.
//!
//! Nothing is signed, so the `clientState` that the operator chose is the only proof that Graph sent an item. When a
//! subscription is created or renewed, the plugin echoes the query parameter `validationToken`. It does not check the
//! tokens in notifications that include resource data.

use hookgate_sdk::{Event, Json, Provider, Rejection, Response, Verdict, delivery, verification};

struct Graph;

hookgate_sdk::provider!(Graph);

impl Provider for Graph {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        // SharePoint spells the parameter in lower case.
        for name in ["validationToken", "validationtoken"] {
            if let Some(token) = delivery::query(name)? {
                return Response::text(token).respond();
            }
        }
        verify()?;
        Event {
            id: delivery::id(Json::Body.only_text("/value", "/id")),
            event_type: match Json::Body.only_label("/value", "/lifecycleEvent") {
                Some(lifecycle) => Some(lifecycle),
                None => Json::Body.only_label("/value", "/changeType"),
            },
            ordering_key: match Json::Body.only_label("/value", "/resourceData/id") {
                Some(id) => Some(id),
                None => Json::Body.only_label("/value", "/resource"),
            },
            ..Event::default()
        }
        .accept()
    }
}

fn verify() -> Result<(), Rejection> {
    let items = Json::Body.objects("/value")?;
    if items.is_empty() {
        return Err(Rejection::missing_signature(
            "value: the list of notifications is absent or empty",
        ));
    }
    items.iter().try_for_each(|item| {
        let state = item.text("/clientState")?;
        verification::check_token("secret", "clientState", state.as_deref())
    })
}
