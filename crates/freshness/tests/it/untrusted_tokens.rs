//! Tests that a read with an untrusted token goes to the primary and is never rejected.

use hookgate_freshness::{Doubt, Replicas, Token};

use crate::world::*;

#[tokio::test]
async fn a_truncated_forged_or_foreign_token_reads_from_the_primary() {
    let ((primary, replica), other_cluster) =
        (primary_and_replica("").await, unrelated_primary().await);
    let service = Service::for_servers(&primary, &[&replica], settings(|_| {})).await;
    let (_, old) = service.write(1).await;
    pause(&replica).await;
    let old_token = old.to_string();
    let new_token = service.write(7).await.1.to_string();
    let (position, _) = old_token.rsplit_once('.').unwrap();
    let (_, tag) = new_token.rsplit_once('.').unwrap();

    let other_service = Replicas::start(
        pool(&primary),
        Vec::<(&str, _)>::new(),
        "another service's secret",
        settings(|_| {}),
    );
    let other_service = other_service.await.unwrap();
    let signed_by_other = other_service
        .token(&mut other_service.primary().get().await.unwrap())
        .await
        .unwrap();
    let (_, foreign) = Service::for_servers(&other_cluster, &[], settings(|_| {}))
        .await
        .write(7)
        .await;

    for (token, doubt) in [
        (
            Token::parse(&new_token[..new_token.len() - 1]),
            Doubt::Unreadable,
        ),
        (Token::parse(""), Doubt::Unreadable),
        (Token::parse(new_token.repeat(10_000)), Doubt::Unreadable),
        (Token::parse(Token::UNKNOWN.to_string()), Doubt::Unreadable),
        (Token::parse(format!("{position}.{tag}")), Doubt::Forged),
        (signed_by_other, Doubt::Forged),
        (foreign, Doubt::OtherCluster),
    ] {
        assert_eq!(
            service.read(7, &[token]).await,
            Ok((1, "primary", Some(doubt)))
        );
    }
    let reasons = [
        "unreadable",
        "forged",
        "other-cluster",
        "future",
        "unrecalled",
    ];
    let counts =
        reasons.map(|reason| service.count(&format!("doubts_total{{reason=\"{reason}\"}}")));
    assert_eq!(counts, [4, 2, 1, 0, 0]);
}

#[tokio::test]
async fn a_flood_of_bad_tokens_is_not_rejected_and_leaves_the_primary_to_the_writers() {
    let (primary, replica) = primary_and_replica("").await;
    let none_earned = settings(|s| (s.primary_share, s.primary_rate) = (0.0, 0));
    let service = Service::for_servers(&primary, &[&replica], none_earned).await;
    pause(&replica).await;
    let mut at_primary = 0;
    for _ in 0..10_000 {
        let route = service.0.read([Token::parse("garbage")]).await.unwrap();
        at_primary += usize::from(route.server() == "primary");
    }
    assert_eq!(at_primary, 50);
    let (_, token) = service.write(7).await;
    assert_eq!(service.read(7, &[token]).await, Ok((1, "primary", None)));
    // An invalid token does not cancel a valid token in the same read.
    let mixed_read = service.read(7, &[token, Token::UNKNOWN]).await;
    assert_eq!(mixed_read, Ok((1, "primary", Some(Doubt::Unreadable))));
}
