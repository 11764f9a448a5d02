use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use hookgate_interfaces::queue::Browse as _;
use hookgate_interfaces::store::{
    ClaimState, ClaimToken, ContentDigests, RECORD_VERSION, ceil_to_seconds,
};
use hookgate_message::{Message, Response};
use hookgate_process::clock::ManualClock;

use super::storage::faults::fail_syncs;
use super::*;

/// A fixed time in November 2023, in milliseconds since the Unix epoch.
pub(super) const NOON: u64 = 1_700_000_000_000;

const DEDUPLICATION_WINDOW: Duration = Duration::from_secs(300);
const TTL_MS: u64 = 1_000_000;

pub(super) fn open(
    directory: &Path,
    clock: &Arc<ManualClock>,
) -> Result<Embedded, DatabaseOpenError> {
    let clock: SharedClock = Arc::<ManualClock>::clone(clock);
    Embedded::open(directory, clock, DEDUPLICATION_WINDOW)
}

pub(super) fn accept_request(key: &str, body: &str, now: u64) -> AcceptRequest {
    let response = Response {
        status: None,
        headers: vec![],
        body: key.to_owned().into(),
    };
    AcceptRequest {
        key: key.to_owned(),
        claim: Claim {
            version: RECORD_VERSION,
            state: ClaimState::Accepted,
            token: ClaimToken::new(),
            lease_until: 0,
            first_at: now,
            accepted_at: Some(now),
            generation: 0,
            group: "acme.gh".into(),
            queue: QUEUE_NAME.into(),
            body_sha256: "00".repeat(32),
            response: Some(response),
            expires_at: ceil_to_seconds(now + TTL_MS),
        },
        message: Message {
            deduplication_id: key.to_owned(),
            group_id: "acme.gh".into(),
            attributes: vec![("ce-id".into(), key.to_owned())],
            body: body.to_owned().into(),
        },
        closes: None,
    }
}

pub(super) fn bodies(embedded: &Embedded) -> Vec<String> {
    let stored = embedded.list(0, usize::MAX).unwrap();
    stored
        .iter()
        .map(|stored| String::from_utf8(stored.message.body.to_vec()).unwrap())
        .collect()
}

#[tokio::test]
async fn accepted_messages_survive_reopening_in_order() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock).unwrap();
    for n in 0..10 {
        let accept_result = embedded
            .accept(accept_request(&format!("k{n}"), &format!("b{n}"), NOON))
            .await;
        assert_eq!(accept_result.unwrap(), AcceptResult::New);
    }
    drop(embedded);
    let embedded = open(directory.path(), &clock).unwrap();
    assert_eq!(
        bodies(&embedded),
        (0..10).map(|n| format!("b{n}")).collect::<Vec<_>>()
    );
    let duplicate_result = embedded
        .accept(accept_request("k3", "other", NOON))
        .await
        .unwrap();
    let AcceptResult::Duplicate(claim) = duplicate_result else {
        panic!("{duplicate_result:?}")
    };
    assert_eq!(claim.response.unwrap().body, "k3");
    let next_result = embedded
        .accept(accept_request("k10", "b10", NOON))
        .await
        .unwrap();
    assert_eq!(next_result, AcceptResult::New);
    let stored = embedded.list(10, 5).unwrap();
    assert_eq!((stored.len(), stored[0].sequence), (1, 11));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn of_concurrent_copies_one_is_new_and_the_others_are_duplicates() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = Arc::new(open(directory.path(), &clock).unwrap());
    let accept_tasks = (0..32).map(|n| {
        let embedded = Arc::clone(&embedded);
        tokio::spawn(async move {
            embedded
                .accept(accept_request("k", &format!("b{n}"), NOON))
                .await
        })
    });
    let mut new_count = 0;
    for copy in accept_tasks.collect::<Vec<_>>() {
        new_count += usize::from(copy.await.unwrap().unwrap() == AcceptResult::New);
    }
    assert_eq!((new_count, bodies(&embedded).len()), (1, 1));
}

#[tokio::test]
async fn an_expired_claim_counts_as_absent() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock).unwrap();
    embedded
        .accept(accept_request("old", "b", NOON))
        .await
        .unwrap();
    clock.advance(Duration::from_millis(TTL_MS));
    let expiry_time = NOON + TTL_MS;
    embedded
        .accept(accept_request("other", "b", expiry_time))
        .await
        .unwrap();
    assert_eq!(ClaimStore::get_claim(&embedded, "old").await.unwrap(), None);
    assert_eq!(
        embedded
            .accept(accept_request("old", "b", expiry_time))
            .await
            .unwrap(),
        AcceptResult::New
    );
    assert!(
        ClaimStore::get_claim(&embedded, "other")
            .await
            .unwrap()
            .is_some()
    );
    assert_eq!(bodies(&embedded).len(), 3);
}

#[tokio::test]
async fn an_open_record_is_closed_by_its_token_with_its_generation_once_inside_the_window() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock).unwrap();
    let mut open_record = accept_request("k", "b", NOON);
    open_record.claim.state = ClaimState::Processing;
    open_record.claim.generation = 1;
    let token = open_record.claim.token;
    embedded.accept(open_record.clone()).await.unwrap();

    let accept_result = embedded
        .accept(accept_request("k", "b", NOON))
        .await
        .unwrap();
    assert!(matches!(accept_result, AcceptResult::Open(claim) if claim.token == token));
    let mut closing_request = accept_request("k", "b", NOON);
    closing_request.closes = Some(token);
    closing_request.claim.generation = 1;
    closing_request.message.deduplication_id = "k~1".into();
    assert_eq!(
        embedded.accept(closing_request.clone()).await.unwrap(),
        AcceptResult::New
    );
    assert_eq!(bodies(&embedded).len(), 2);

    // Simulate a lost claim, which can happen with other stores. The queue still remembers the deduplication id.
    let mut repeated = closing_request.clone();
    repeated.key = "k2".into();
    repeated.closes = None;
    embedded.accept(repeated.clone()).await.unwrap();
    assert_eq!(bodies(&embedded).len(), 2, "inside the window");
    clock.advance(DEDUPLICATION_WINDOW);
    repeated.key = "k3".into();
    embedded.accept(repeated).await.unwrap();
    assert_eq!(bodies(&embedded).len(), 3, "behind the window");
}

#[tokio::test]
async fn opening_a_database_that_is_already_open_fails() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let first_instance = open(directory.path(), &clock).unwrap();
    let open_error = open(directory.path(), &clock).err().unwrap();
    assert!(
        matches!(open_error, DatabaseOpenError::InUse { .. }),
        "{open_error}"
    );
    assert!(
        open_error
            .to_string()
            .contains("hint: stop the other gateway")
    );
    fs::remove_file(directory.path().join("LOCK")).unwrap();
    let open_error = open(directory.path(), &clock).err();
    assert!(
        matches!(open_error, Some(DatabaseOpenError::InUse { .. })),
        "{open_error:?}"
    );
    drop(first_instance);
    assert!(open(directory.path(), &clock).is_ok());
}

/// Returns a closed database with a hundred messages.
async fn database_with_messages() -> (tempfile::TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock).unwrap();
    for n in 0..100 {
        let body = format!("b{n}").repeat(100);
        embedded
            .accept(accept_request(&format!("k{n}"), &body, NOON))
            .await
            .unwrap();
    }
    drop(embedded);
    let path = directory.path().join("segments/0000000000.segment");
    (directory, path)
}

#[tokio::test]
async fn a_file_that_is_gone_is_an_error_and_never_a_new_database() {
    let (directory, segment) = database_with_messages().await;
    let clock = ManualClock::at(NOON);
    for path in [segment.with_file_name("CHECKPOINT"), segment] {
        let intact_bytes = fs::read(&path).unwrap();
        fs::remove_file(&path).unwrap();
        let missing_error = open(directory.path(), &clock).err().unwrap();
        assert!(
            matches!(missing_error, DatabaseOpenError::Missing { .. }),
            "{missing_error}"
        );
        assert!(!path.exists(), "nothing was made");
        fs::write(&path, intact_bytes).unwrap();
    }
}

#[tokio::test]
async fn damage_to_any_acknowledged_commit_is_an_error_and_changes_no_file() {
    let (directory, path) = database_with_messages().await;
    let clock = ManualClock::at(NOON);
    // Opening the database removes the zeros after the last commit.
    drop(open(directory.path(), &clock).unwrap());
    let intact_bytes = fs::read(&path).unwrap();
    let offsets = (0..intact_bytes.len())
        .step_by(211)
        .chain([intact_bytes.len() - 1]);
    for (at, is_truncated) in offsets.flat_map(|at| [(at, false), (at, true)]) {
        let mut damaged_bytes = intact_bytes.clone();
        if is_truncated {
            damaged_bytes.truncate(at);
        } else {
            damaged_bytes[at] ^= 0x10;
        }
        fs::write(&path, &damaged_bytes).unwrap();
        match open(directory.path(), &clock).err() {
            Some(DatabaseOpenError::Damaged { .. } | DatabaseOpenError::Behind { .. }) => {}
            other => panic!("byte {at}: {other:?}"),
        }
        assert!(fs::read(&path).unwrap() == damaged_bytes, "byte {at}");
    }
    fs::write(&path, intact_bytes).unwrap();
    assert_eq!(bodies(&open(directory.path(), &clock).unwrap()).len(), 100);
}

#[tokio::test]
async fn a_directory_of_another_format_or_that_is_a_file_is_rejected() {
    let (directory, _) = database_with_messages().await;
    let clock = ManualClock::at(NOON);
    fs::write(directory.path().join("FORMAT"), "something else").unwrap();
    let format_error = open(directory.path(), &clock).err().unwrap();
    assert!(
        format_error.to_string().contains("does not read"),
        "{format_error}"
    );
    let file = directory.path().join("FORMAT");
    let error_message = open(&file, &clock).err().unwrap().to_string();
    assert!(
        error_message.contains("must name a directory, not a file"),
        "{error_message}"
    );
}

#[tokio::test]
async fn after_a_failed_sync_nothing_is_acknowledged_and_a_retry_is_not_a_duplicate() {
    for error in [ErrorKind::StorageFull, ErrorKind::Other] {
        let directory = tempfile::tempdir().unwrap();
        let clock = ManualClock::at(NOON);
        let embedded = open(directory.path(), &clock).unwrap();
        let accept = |key: &str| embedded.accept(accept_request(key, key, NOON));
        accept("before").await.unwrap();

        fail_syncs(directory.path(), Some(error));
        let failed = accept("during").await.unwrap_err();
        assert!(matches!(failed, StoreError::Ambiguous(_)), "{failed}");
        for _ in 0..2 {
            let accept_error = accept("during").await.unwrap_err();
            assert!(
                matches!(accept_error, StoreError::Refused(_)),
                "{accept_error}"
            );
            clock.advance(Duration::from_secs(10));
        }

        fail_syncs(directory.path(), None);
        // The failed commit is still in the page cache, but may never reach the disk.
        assert_eq!(accept("during").await.unwrap(), AcceptResult::New);
        assert!(matches!(
            accept("before").await,
            Ok(AcceptResult::Duplicate(_))
        ));
        drop(embedded);
        assert_eq!(
            bodies(&open(directory.path(), &clock).unwrap()),
            ["before", "during"]
        );
    }
}

fn request(key: &str) -> ClaimRequest {
    ClaimRequest {
        key: key.to_owned(),
        token: ClaimToken::new(),
        lease: Duration::from_secs(30),
        group: "acme.gh".into(),
        queue: QUEUE_NAME.into(),
        content: ContentDigests {
            digest: "00".repeat(32),
            version_1: None,
        },
        any_content: false,
        ttl: Duration::from_millis(TTL_MS),
        take_over: None,
    }
}

async fn send(embedded: &Embedded, key: &str) -> SendResult {
    let message = accept_request(key, "b", NOON).message;
    let lease = Deadline::start(&embedded.clock, Duration::from_secs(30));
    embedded.send(&message, &lease).await.unwrap()
}

#[tokio::test]
async fn a_restart_drops_in_flight_claims_but_keeps_settled_claims_and_sent_ids() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock).unwrap();
    for key in ["settled", "sent", "claimed"] {
        let claim_result = embedded.claim(&request(key)).await.unwrap();
        assert!(matches!(claim_result, ClaimResult::Owner(_)));
    }
    send(&embedded, "settled").await;
    send(&embedded, "sent").await;
    let claim = accept_request("settled", "b", NOON).claim;
    let key = "settled".to_owned();
    embedded.settle(&Settlement { key, claim }).await.unwrap();
    drop(embedded);

    let embedded = open(directory.path(), &clock).unwrap();
    let settled = embedded.claim(&request("settled")).await.unwrap();
    assert!(matches!(settled, ClaimResult::Duplicate(_)), "{settled:?}");
    for key in ["sent", "claimed"] {
        let claim_result = embedded.claim(&request(key)).await.unwrap();
        assert!(
            matches!(claim_result, ClaimResult::Owner(_)),
            "{claim_result:?}"
        );
    }
    assert_eq!(send(&embedded, "sent").await, SendResult::Deduplicated);
    assert_eq!(send(&embedded, "claimed").await, SendResult::New);
    assert_eq!(bodies(&embedded).len(), 3);
}

#[tokio::test]
async fn a_claim_request_reopens_a_database_that_an_error_closed() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock).unwrap();
    fail_syncs(directory.path(), Some(ErrorKind::Other));
    let failed = embedded.accept(accept_request("k", "b", NOON)).await;
    assert!(matches!(failed, Err(StoreError::Ambiguous(_))));
    let claim_error = embedded.claim(&request("k")).await.unwrap_err();
    assert!(
        matches!(claim_error, StoreError::Refused(_)),
        "{claim_error}"
    );
    fail_syncs(directory.path(), None);
    clock.advance(Duration::from_secs(2));
    embedded.claim(&request("k")).await.unwrap();
}

#[test]
fn probing_a_directory_leaves_no_files() {
    let directory = tempfile::tempdir().unwrap();
    let probe = |path: &Path| probe_directory(path).map_err(|error| error.to_string());
    let new_path = directory.path().join("a/b");
    assert_eq!(probe(&new_path), Ok(()));
    assert!(!directory.path().join("a").exists(), "nothing was made");
    let file = directory.path().join("file");
    fs::write(&file, "").unwrap();
    for path in [file.clone(), file.join("below")] {
        let probe_error = probe(&path).unwrap_err();
        let hint = "hint: `store.path` must name a directory, not a file";
        assert!(probe_error.contains(hint), "{probe_error}");
    }
    drop(open(&new_path, &ManualClock::at(NOON)).unwrap());
    assert_eq!(probe(&new_path), Ok(()));
    fs::write(new_path.join("segments/CHECKPOINT"), "").unwrap();
    assert!(
        probe(&new_path)
            .unwrap_err()
            .contains("is missing, although")
    );
    fs::write(new_path.join("FORMAT"), "another").unwrap();
    assert!(probe(&new_path).unwrap_err().contains("does not read"));
}

#[test]
fn a_new_data_directory_is_private() {
    use std::os::unix::fs::PermissionsExt as _;

    let parent = tempfile::tempdir().unwrap();
    let data = parent.path().join("data");
    drop(open(&data, &ManualClock::at(NOON)).unwrap());
    let mode = fs::metadata(&data).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
}
