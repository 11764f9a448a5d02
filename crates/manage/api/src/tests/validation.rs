//! Tests the validation of several changes to a tenant.

use super::*;

#[test]
fn each_change_sees_the_earlier_ones_and_none_is_saved() {
    let site = Site::sqlite();
    let process = site.start();
    let changes = json!({ "changes": [
        { "path": "", "settings": {} },
        { "path": "destinations/app", "settings": { "url": "https://example.com/" } },
        { "path": "routes/all", "settings": { "to": ["app"] } },
        { "path": "destinations/app" },
        { "path": "limits", "settings": {} },
    ] });
    let result = process.request_as_admin("POST tenants/new/validate", &changes, 200);
    assert_eq!(result["items"].as_array().unwrap().len(), 3);
    assert_eq!(
        result["error"]["detail"],
        "the route `all` uses this destination"
    );
    process.request_as_admin("GET tenants/new", &json!({}), 404);
    assert_eq!(process.get("audit")["items"], json!([]));
}
