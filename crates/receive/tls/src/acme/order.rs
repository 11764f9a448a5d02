//! Orders one certificate, and proves control of its domains with the TLS-ALPN-01 challenge (RFC 8737).

use std::sync::Arc;
use std::time::Duration;

use hookgate_net::tls;
use instant_acme::{
    Account, AuthorizationStatus, CertificateIdentifier, ChallengeType, Error, Identifier,
    NewAccount, NewOrder, Order, OrderStatus, RetryPolicy,
};
use rcgen::{CertificateParams, CustomExtension, KeyPair};
use rustls::sign::CertifiedKey;
use zeroize::Zeroizing;

use super::client::AcmeClient;
use super::{AcmeError, AcmeSettings, storage};
use crate::listener::CertificateSet;

const POLLING_POLICY: RetryPolicy = RetryPolicy::new().timeout(Duration::from_mins(2));

/// Returns a new key and its certificate chain, in PEM format.
pub(super) async fn order_certificate(
    settings: &AcmeSettings,
    client: &AcmeClient,
    replaced: Option<CertificateIdentifier<'_>>,
    listener: &CertificateSet,
) -> Result<Zeroizing<String>, AcmeError> {
    let mut order = new_order(settings, client, replaced).await?;
    let mut authorizations = order.authorizations();
    while let Some(mut authorization) = authorizations.next().await.transpose()? {
        if authorization.status == AuthorizationStatus::Pending {
            let mut challenge = authorization
                .challenge(ChallengeType::TlsAlpn01)
                .ok_or("the server does not offer the TLS-ALPN-01 challenge")?;
            let domain = challenge.identifier().to_string();
            let response =
                challenge_response(&domain, challenge.key_authorization().digest().as_ref())?;
            listener.challenges.insert(domain, response);
            challenge.set_ready().await?;
        }
    }
    let status = order.poll_ready(&POLLING_POLICY).await;
    if !matches!(status, Ok(OrderStatus::Ready)) {
        report_failed_challenge(&mut order).await?;
        return Err(format!("the order has the status {:?}", status?).into());
    }
    let key = Zeroizing::new(order.finalize().await?);
    Ok([
        key.as_str(),
        &order.poll_certificate(&POLLING_POLICY).await?,
    ]
    .concat()
    .into())
}

/// Starts an order with the stored account, or with a new account if the server does not accept that one.
async fn new_order(
    settings: &AcmeSettings,
    client: &AcmeClient,
    replaced: Option<CertificateIdentifier<'_>>,
) -> Result<Order, AcmeError> {
    let identifiers: Vec<_> = settings
        .domains
        .iter()
        .cloned()
        .map(Identifier::Dns)
        .collect();
    let mut order = NewOrder::new(&identifiers);
    if let Some(replaced) = replaced {
        order = order.replaces(replaced);
    }
    let builder = || Account::builder_with_http(Box::new(client.clone()));
    let account_json = storage::read(storage::account_path(settings)).await;
    if let Some(credentials) = account_json.and_then(|json| serde_json::from_slice(&json).ok()) {
        let is_about_account =
            |kind: &str| kind.ends_with(":accountDoesNotExist") || kind.ends_with(":unauthorized");
        match builder()
            .from_credentials(credentials)
            .await?
            .new_order(&order)
            .await
        {
            Err(Error::Api(problem)) if problem.r#type.as_deref().is_some_and(is_about_account) => {
            }
            result => return Ok(result?),
        }
    }
    // Servers limit the number of new accounts, so first make sure that this one can be stored.
    storage::write(storage::account_path(settings), Zeroizing::default()).await?;
    let contact = settings
        .email
        .as_ref()
        .map(|email| format!("mailto:{email}"));
    let contact = contact.as_deref();
    let account = NewAccount {
        contact: contact.as_slice(),
        terms_of_service_agreed: true,
        only_return_existing: false,
    };
    let external_key = settings.external_account_key()?;
    let (account, credentials) = builder()
        .create(
            &account,
            settings.directory_url.clone(),
            external_key.as_ref(),
        )
        .await?;
    storage::write(
        storage::account_path(settings),
        serde_json::to_string(&credentials)?.into(),
    )
    .await?;
    Ok(account.new_order(&NewOrder::new(&identifiers)).await?)
}

/// Returns the self-signed certificate that responds to a challenge.
fn challenge_response(domain: &str, digest: &[u8]) -> Result<Arc<CertifiedKey>, AcmeError> {
    let key = KeyPair::generate()?;
    let mut parameters = CertificateParams::new([domain.to_owned()])?;
    parameters
        .custom_extensions
        .push(CustomExtension::new_acme_identifier(digest));
    let chain = vec![parameters.self_signed(&key)?.into()];
    // `CertifiedKey::from_der` would reject the critical extension.
    Ok(Arc::new(CertifiedKey::new(
        chain,
        tls::provider()
            .key_provider
            .load_private_key(key.serialize_der().try_into()?)?,
    )))
}

/// Fails with the server's reason if it could not validate a domain.
async fn report_failed_challenge(order: &mut Order) -> Result<(), AcmeError> {
    let mut authorizations = order.authorizations();
    while let Some(mut authorization) = authorizations.next().await.transpose()? {
        let state = authorization.refresh().await?;
        if let Some(problem) = state
            .challenges
            .iter()
            .find_map(|challenge| challenge.error.as_ref())
        {
            return Err(format!("{problem}; port 443 of {} must reach `server.listen`, with no proxy that terminates TLS", state.identifier()).into());
        }
    }
    Ok(())
}
