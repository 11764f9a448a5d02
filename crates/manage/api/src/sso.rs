//! Takes a visitor's name from the header that a single sign-on proxy sets, and gives it a role.

use std::net::IpAddr;

use axum::http::HeaderMap;

use crate::access::{Actor, Role};
use crate::host::SingleSignOn;
use crate::problem::{ApiError, ApiResult};

/// The maximum length of a user's name in bytes, which is that of an email address.
const MAX_NAME_BYTES: usize = 254;

fn is_listed(entries: &[String], user: &str) -> bool {
    let domain = user.find('@').map(|start| &user[start..]);
    entries.iter().any(|entry| match entry.strip_prefix('*') {
        Some("") => true,
        Some(wanted) => domain.is_some_and(|domain| domain.eq_ignore_ascii_case(wanted)),
        None => entry.eq_ignore_ascii_case(user),
    })
}

impl SingleSignOn {
    /// Returns `None` if the request names no user, or has not come from a proxy.
    pub(crate) fn actor(&self, headers: &HeaderMap, peer: IpAddr) -> ApiResult<Option<Actor>> {
        let is_trusted = self
            .proxies
            .iter()
            .any(|range| range.contains(&peer.to_canonical()));
        let mut values = headers.get_all(&self.header).iter();
        let Some(value) = values
            .next()
            .filter(|value| is_trusted && !value.is_empty())
        else {
            return Ok(None);
        };
        // A second value, or a comma, means that the proxy has added its user to one that the client sent.
        let is_one_name = |user: &&str| {
            user.len() <= MAX_NAME_BYTES && !user.contains(|c: char| c == ',' || c.is_control())
        };
        let user = str::from_utf8(value.as_bytes()).ok().filter(is_one_name);
        let Some(user) = user.filter(|_| values.next().is_none()) else {
            let hint = "the proxy must replace any such header that a client sends";
            return Err(ApiError::forbidden(
                "",
                format!(
                    "the header {} must have one name of at most {MAX_NAME_BYTES} bytes\nhint: {hint}",
                    self.header
                ),
            ));
        };
        let users_by_role = [(Role::Admin, &self.admins), (Role::Viewer, &self.viewers)];
        let Some((role, _)) = users_by_role
            .into_iter()
            .find(|(_, entries)| is_listed(entries, user))
        else {
            let hint = "ask an operator to add you to `admins` or `viewers` in [api.sso]";
            return Err(ApiError::forbidden(
                "",
                format!("the user {user} has no access to the console\nhint: {hint}"),
            ));
        };
        Ok(Some(Actor {
            id: "sso".into(),
            name: user.to_owned(),
            role,
            tenant: None,
        }))
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderName;

    use super::*;

    #[test]
    fn only_a_listed_user_authenticated_by_a_trusted_proxy_gets_a_role() {
        let settings = SingleSignOn {
            header: HeaderName::from_static("x-user"),
            proxies: vec!["10.0.0.0/30".parse().unwrap()],
            admins: vec!["Root@example.com".into()],
            viewers: vec!["*@example.com".into()],
        };
        for (peer, users, expected) in [
            ("10.0.0.3", &["root@EXAMPLE.com"][..], Ok(Some(Role::Admin))),
            (
                "::ffff:10.0.0.3",
                &["support@example.com"],
                Ok(Some(Role::Viewer)),
            ),
            ("10.0.0.4", &["root@example.com"], Ok(None)),
            ("10.0.0.3", &[], Ok(None)),
            ("10.0.0.3", &[""], Ok(None)),
            ("10.0.0.3", &["a@notexample.com"], Err(403)),
            ("10.0.0.3", &["a@example.org@example.com"], Err(403)),
            ("10.0.0.3", &["root@example.com", "a@example.com"], Err(403)),
            ("10.0.0.3", &["a,b@example.com"], Err(403)),
        ] {
            let headers = users
                .iter()
                .map(|user| (settings.header.clone(), user.parse().unwrap()));
            let actor = settings.actor(&headers.collect(), peer.parse().unwrap());
            let role = actor.map(|actor| actor.map(|actor| actor.role));
            assert_eq!(
                role.map_err(|error| error.status().as_u16()),
                expected,
                "{peer} {users:?}"
            );
        }
    }
}
