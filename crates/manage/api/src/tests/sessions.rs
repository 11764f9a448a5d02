//! Tests the life of the console's sessions and the portal's links.

use super::*;

impl Process {
    fn sign_in(&self, token: &str) -> String {
        let sign_in = self.api.sign_in();
        self.runtime
            .block_on(sign_in.with_token(token, Ipv4Addr::LOCALHOST.into()))
            .unwrap()
            .value
    }

    /// Returns the code of a new link to the portal of `acme`.
    fn create_link(&self, token: &str, settings: &Value) -> String {
        let link = self.expect(token, "POST tenants/acme/portal-links", settings, 201);
        let code = link["url"]
            .as_str()
            .unwrap()
            .strip_prefix("https://console.example.com/console/tenants/acme/portal#code=");
        code.unwrap().into()
    }

    fn open_link(&self, tenant: &str, code: &str) -> Result<String, u16> {
        let session = self
            .runtime
            .block_on(self.api.sign_in().with_link(tenant, code));
        session
            .map(|session| session.value)
            .map_err(|problem| problem.status)
    }

    fn portal_session(&self, token: &str) -> String {
        self.open_link("acme", &self.create_link(token, &json!({})))
            .unwrap()
    }

    fn visitor(&self, session: &str) -> Result<Actor, u16> {
        self.runtime
            .block_on(self.api.sign_in().session_actor(session))
            .map_err(|problem| problem.status)
    }

    fn status_of(&self, session: &str) -> u16 {
        self.visitor(session).err().unwrap_or(200)
    }
}

contract! {
    fn a_session_works_at_every_gateway_until_it_is_ended_or_expires(site) {
        let (first, second) = (site.start(), site.start_with("second", &[KEY]));
        let [ended, lasting] = [ADMIN_TOKEN, ADMIN_TOKEN].map(|token| first.sign_in(token));
        assert_eq!(second.visitor(&ended).unwrap().role, Role::Admin);
        second.runtime.block_on(second.api.sign_in().end(&ended)).unwrap();
        assert_eq!([first.status_of(&ended), first.status_of(&lasting)], [401, 200]);
        first.expect(&lasting, "GET whoami", &json!({}), 401);

        site.clock.advance(12 * HOUR);
        assert_eq!(first.status_of(&lasting), 401);
        first.sign_in(ADMIN_TOKEN);
        assert_eq!(site.store().execute("SELECT id FROM {console_sessions}").len(), 1);
    }

    fn of_several_gateways_that_open_a_link_at_once_only_one_succeeds(site) {
        let gateways = ["a", "b", "c", "d"].map(|snapshot| site.start_with(snapshot, &[KEY]));
        gateways[0].create_tenant("acme");
        for _ in 0..5 {
            let code = gateways[0].create_link(ADMIN_TOKEN, &json!({}));
            let mut results = std::thread::scope(|scope| {
                let threads = gateways.each_ref().map(|gateway| scope.spawn(|| gateway.open_link("acme", &code).err()));
                threads.map(|thread| thread.join().unwrap())
            });
            results.sort_unstable();
            assert_eq!(results, [None, Some(401), Some(401), Some(401)]);
        }
    }

    fn the_sessions_of_a_tenant_end_on_request_and_with_the_tenant(site) {
        let process = site.start();
        let (token, other) = (process.create_tenant("acme"), process.sign_in(&process.create_tenant("other")));
        let (sessions, code) = ([process.portal_session(ADMIN_TOKEN), process.sign_in(&token), other], process.create_link(ADMIN_TOKEN, &json!({})));
        process.expect(&token, "DELETE tenants/acme/sessions", &json!({}), 204);
        assert_eq!(sessions.map(|session| process.status_of(&session)), [401, 401, 200]);
        assert_eq!(process.open_link("acme", &code), Err(401));

        let session = process.open_link("acme", &process.create_link(ADMIN_TOKEN, &json!({ "session_duration": "24h" }))).unwrap();
        process.request_as_admin("PUT tenants/acme", &json!({ "state": "disabled" }), 200);
        assert_eq!(process.status_of(&session), 403);
        process.request_as_admin("DELETE tenants/acme", &json!({}), 202);
        process.api.finish_deletion("acme").unwrap();
        site.clock.advance(HOUR);
        process.create_tenant("acme");
        assert_eq!(process.status_of(&session), 401);
    }
}

#[test]
fn a_link_gives_the_role_of_its_tenant_for_a_limited_time() {
    let site = Site::sqlite();
    let process = site.start();
    process.create_tenant("acme");
    let [code, late] = [(); 2].map(|()| process.create_link(ADMIN_TOKEN, &json!({ "user": "u1" })));
    assert_eq!(
        (
            process.status_of(&code),
            process.open_link("in-file", &code)
        ),
        (401, Err(401))
    );
    let session = process.open_link("acme", &code).unwrap();
    assert_eq!(process.open_link("acme", &session), Err(401));
    let actor = process.visitor(&session).unwrap();
    assert_eq!(
        (actor.role, actor.tenant.as_deref(), &*actor.name),
        (Role::Tenant, Some("acme"), "u1 (portal)")
    );
    let renewal_request = Request::post("/api/v1/tenants/acme/portal-links").body(Body::empty());
    assert_eq!(
        process
            .runtime
            .block_on(process.api.respond_as(actor, renewal_request.unwrap()))
            .status(),
        403
    );

    site.clock.advance(Duration::from_mins(5));
    assert_eq!(
        (
            process.open_link("acme", &late),
            process.status_of(&session)
        ),
        (Err(401), 200)
    );
    site.clock.advance(Duration::from_mins(55));
    assert_eq!(process.status_of(&session), 401);
    for (field, value) in [
        ("user", "a\nb"),
        ("expires_in", "0s"),
        ("session_duration", "25h"),
    ] {
        let error = process.request_as_admin(
            "POST tenants/acme/portal-links",
            &json!({ field: value }),
            422,
        );
        assert_eq!(error["errors"][0]["field"], field);
    }
}

#[test]
fn a_link_from_the_console_ends_with_the_token_of_the_admin() {
    let site = Site::sqlite();
    let process = site.start();
    process.create_tenant("acme");
    let token = process.create_token(&json!({ "name": "support", "role": "admin" }));
    let admin_actor = process.visitor(&process.sign_in(&token)).unwrap();
    let request = Request::post("/api/v1/tenants/acme/portal-links").body(Body::empty());
    let body = process.runtime.block_on(async {
        let response = process
            .api
            .respond_as(admin_actor.clone(), request.unwrap())
            .await;
        response.into_body().collect().await.unwrap().to_bytes()
    });
    let link: Value = serde_json::from_slice(&body).unwrap();
    let (_, code) = link["url"].as_str().unwrap().split_once("#code=").unwrap();
    let session = process.open_link("acme", code).unwrap();
    assert_eq!(process.visitor(&session).unwrap().role, Role::Tenant);
    process.request_as_admin(
        &format!("DELETE tokens/{}", admin_actor.id),
        &json!({}),
        204,
    );
    assert_eq!(process.status_of(&session), 401);
}

#[test]
fn links_and_sessions_end_with_the_token_that_made_them() {
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    let [of_stored, of_configured] = [&token, ADMIN_TOKEN].map(|token| {
        (
            [process.sign_in(token), process.portal_session(token)],
            process.create_link(token, &json!({})),
        )
    });
    let statuses = |sessions: &[String; 2]| {
        sessions
            .each_ref()
            .map(|session| process.status_of(session))
    };
    process.request_as_admin(
        &format!(
            "DELETE tokens/{}",
            field_values(&process.get("tokens"), "id")[0]
        ),
        &json!({}),
        204,
    );
    assert_eq!(
        (
            statuses(&of_stored.0),
            process.open_link("acme", &of_stored.1)
        ),
        ([401; 2], Err(401))
    );
    assert_eq!(statuses(&of_configured.0), [200; 2]);

    let mut settings = Arc::into_inner(site.settings(&[KEY])).unwrap();
    settings.admin_token = Some(TokenDigest::new(b"another admin token"));
    process.reload(settings.into());
    assert_eq!(
        (
            statuses(&of_configured.0),
            process.open_link("acme", &of_configured.1)
        ),
        ([401; 2], Err(401))
    );
}

#[test]
fn only_sessions_of_the_configured_token_work_while_the_store_is_unreachable() {
    let site = Site::postgres();
    let process = site.start();
    let token = process.create_tenant("acme");
    let earlier_sessions = [
        process.sign_in(ADMIN_TOKEN),
        process.sign_in(&token),
        process.portal_session(ADMIN_TOKEN),
    ];
    let set_store_down = |is_down| {
        site.is_down.store(is_down, SeqCst);
        process.reload(site.settings(&[KEY]));
    };
    set_store_down(true);
    let outage_session = process.sign_in(ADMIN_TOKEN);
    assert_eq!(process.status_of(&outage_session), 200);
    assert_eq!(
        earlier_sessions
            .each_ref()
            .map(|session| process.status_of(session)),
        [200, 503, 503]
    );
    set_store_down(false);
    assert_eq!(process.status_of(&outage_session), 401);
    assert_eq!(
        earlier_sessions.map(|session| process.status_of(&session)),
        [200; 3]
    );
}

#[test]
fn neither_open_pages_nor_an_ended_session_use_up_the_requests_of_a_tenants_token() {
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    let [ended, open] = [(); 2].map(|()| process.portal_session(ADMIN_TOKEN));
    process
        .runtime
        .block_on(process.api.sign_in().end(&ended))
        .unwrap();
    let actor = process.visitor(&open).unwrap();
    for number in 0..=1200 {
        assert_eq!(process.status_of(&ended), 401);
        let request = Request::get("/api/v1/whoami").body(Body::empty()).unwrap();
        let response = process
            .runtime
            .block_on(process.api.respond_as(actor.clone(), request));
        assert_eq!(response.status(), if number < 1200 { 200 } else { 429 });
    }
    process.expect(&token, "GET whoami", &json!({}), 200);

    for _ in 0..60 {
        process.sign_in(&token);
    }
    let second_sign_in = process.runtime.block_on(
        process
            .api
            .sign_in()
            .with_token(&token, Ipv4Addr::LOCALHOST.into()),
    );
    assert_eq!(second_sign_in.err().unwrap().status, 429);
}

#[test]
fn the_lookups_of_one_tenants_credentials_do_not_delay_other_requests() {
    let site = Site::postgres();
    let process = Arc::new(site.start());
    let token = process.create_tenant("acme");
    let other = process.create_tenant("other");
    let session = process.portal_session(&token);
    let other = process.sign_in(&other);
    let other = process.visitor(&other).unwrap();

    // The lookups wait for this lock, and would take all connections.
    let store = site.store();
    store.execute("BEGIN");
    store.execute("LOCK TABLE {tokens}, {console_sessions}");
    let concurrent_lookups = (0..16).map(|number| {
        let shared_process = Arc::clone(&process);
        let token = token.clone();
        let session = session.clone();
        process.runtime.spawn(async move {
            if number % 2 == 0 {
                return shared_process
                    .api
                    .sign_in()
                    .session_actor(&session)
                    .await
                    .is_ok();
            }
            let request = Request::get("/api/v1/whoami")
                .header("authorization", format!("Bearer {token}"))
                .body(Body::empty());
            let peer = Ipv4Addr::LOCALHOST.into();
            shared_process
                .api
                .respond(request.unwrap(), peer)
                .await
                .status()
                == 200
        })
    });
    let concurrent_lookups: Vec<_> = concurrent_lookups.collect();
    let request = Request::get("/api/v1/tenants/other/limits").body(Body::empty());
    // Tasks start in the order in which they were spawned.
    let shared_process = Arc::clone(&process);
    let response = process
        .runtime
        .spawn(async move { shared_process.api.respond_as(other, request.unwrap()).await });
    assert_eq!(process.runtime.block_on(response).unwrap().status(), 200);
    assert!(
        !concurrent_lookups
            .iter()
            .any(tokio::task::JoinHandle::is_finished)
    );

    store.execute("ROLLBACK");
    for lookup in concurrent_lookups {
        assert!(process.runtime.block_on(lookup).unwrap());
    }
}

#[test]
fn failed_logins_from_the_same_address_do_not_keep_anyone_from_the_portal() {
    let site = Site::sqlite();
    let process = site.start();
    process.create_tenant("acme");
    for n in 0..30 {
        process.send(&format!("guess-{n}"), "GET whoami", &[], "");
        assert_eq!(process.open_link("acme", &format!("guess-{n}")), Err(401));
    }
    assert_eq!(process.status_of(&process.portal_session(ADMIN_TOKEN)), 200);
}
