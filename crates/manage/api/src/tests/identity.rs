//! Tests that a missing, emptied or foreign store is not used until it is restored or its loss is accepted.

use super::*;

/// Turns a store into one that has been migrated from release 0.3.0.
fn remove_id(store: &ControlStore) {
    store.execute("UPDATE {head} SET store_id = '', replaces = '', replaces_before = 0");
}

impl Site {
    fn remove_store(&self) {
        match &self.location {
            Location::Directory(directory) => {
                let moved_path = directory.with_extension(fastrand::u64(..).to_string());
                std::fs::rename(directory, moved_path).unwrap();
            }
            Location::Postgres { schema, .. } => {
                self.store()
                    .execute(&format!("DROP SCHEMA {schema} CASCADE"));
            }
        }
    }

    /// Creates a store of release 0.3.0 with one tenant.
    fn create_without_id(&self, tenant: &str) {
        let store = self.store();
        let now = self.clock.wall_ms();
        store.execute(&format!(
            "INSERT INTO {{tenants}} VALUES ('{tenant}', {now}, 'deleted', 0, 0, '', '', 1, '', '')"
        ));
        store.execute(&format!("UPDATE {{head}} SET version = {now}"));
        remove_id(&store);
    }

    fn loss(&self, expected: &ExpectedStore) -> Option<ControlLoss> {
        match expected.check(&self.location).err()? {
            ControlError::Lost(loss) => Some(loss),
            error => panic!("{error}"),
        }
    }

    fn accept_loss(&self, expected: &ExpectedStore) -> Option<usize> {
        let accept_result = expected.accept_loss(&self.location, self.clock.wall_ms());
        accept_result.unwrap().map(|store| store.tenants)
    }
}

impl Process {
    fn record(&self) -> Option<String> {
        assert!(self.refresh(""));
        self.follower.record().borrow().clone()
    }

    fn expected_store(&self) -> ExpectedStore {
        let mut expected = ExpectedStore::default();
        expected.add_record(&self.record().unwrap());
        expected
    }

    #[track_caller]
    fn assert_lost(&self, loss: ControlLoss) {
        assert_eq!(
            self.request_as_admin("PUT tenants/new", &json!({}), 503)["detail"],
            loss.to_string()
        );
        assert!(!self.refresh("unknown") && self.applied_config("acme").is_some());
        assert_eq!(self.metrics.lost.get(), 1);
    }
}

contract! {
    fn a_missing_store_is_created_only_when_its_loss_is_accepted(site) {
        let process = site.start();
        assert_eq!(process.record(), None);
        process.create_tenant("acme");
        let expected = process.expected_store();
        assert_eq!(site.accept_loss(&expected), None);
        site.remove_store();
        process.assert_lost(ControlLoss::Missing);
        let new = site.start_expecting("new", &[KEY], expected.clone());
        assert!(!new.follower.has_loaded());
        assert!(ControlStore::open_existing(&site.location).unwrap().is_none());

        assert_eq!(site.accept_loss(&expected), Some(0));
        assert_eq!(process.record(), new.record());
        assert!(process.applied_config("acme").is_none() && new.follower.has_loaded());
        assert_eq!(field_values(&process.get("audit"), "action"), ["accept-loss"]);
        process.create_tenant("acme");
        site.remove_store();
        process.assert_lost(ControlLoss::Missing);
    }

    fn the_changes_of_a_restored_store_do_not_count_for_the_empty_one_that_it_replaces(site) {
        let empty_header = site.store().header().unwrap();
        site.remove_store();
        site.start().create_tenant("acme");
        assert!(!site.store().is_used(&empty_header).unwrap());
    }

    fn a_foreign_store_is_used_only_when_the_loss_is_accepted(site) {
        let process = site.start();
        process.create_tenant("acme");
        site.remove_store();
        let foreign_process = site.start_with("stranger", &[KEY]);
        process.assert_lost(ControlLoss::Empty);
        site.clock.advance(HOUR);
        foreign_process.create_tenant("other");
        process.assert_lost(ControlLoss::Foreign);
        // The command runs on a machine without records.
        assert_eq!(site.accept_loss(&ExpectedStore::default()), Some(1));
        assert!(process.applied_config("acme").is_none() && process.applied_config("other").is_some());
        assert_eq!(process.record(), foreign_process.record());
    }

    fn a_store_that_has_lost_rows_rejects_writes(site) {
        let process = site.start();
        process.create_tenant("acme");
        for (sql, left) in [("UPDATE {head} SET version = 0", 1), ("DELETE FROM {head}", 1), ("DELETE FROM {tenants}", 0)] {
            let expected = process.expected_store();
            site.store().execute(sql);
            process.assert_lost(ControlLoss::Incomplete);
            assert_eq!(site.accept_loss(&expected), Some(left));
        }
        process.create_tenant("new");
    }

    fn concurrent_starts_give_a_store_one_id(site) {
        site.create_without_id("old");
        let records = std::thread::scope(|scope| {
            let threads = ["a", "b", "c"].map(|name| scope.spawn(move || site.start_with(name, &[KEY]).record().unwrap()));
            threads.map(|thread| thread.join().unwrap())
        });
        assert_eq!(BTreeSet::from(records).len(), 1);
    }

    fn a_store_without_an_id_is_used_only_if_it_is_an_earlier_copy(site) {
        site.create_without_id("old");
        let process = site.start();
        let record = process.record();
        let expected = process.expected_store();
        remove_id(&site.store());
        assert_eq!(process.record(), record);

        // A process without records has found the copy first.
        let now = site.clock.wall_ms();
        site.store().execute(&format!("UPDATE {{head}} SET store_id = 'other-{}-{now}'", now + 1));
        assert_ne!(process.record(), record);

        // Release 0.3.0 creates a missing store again, and accepts a sign-up.
        site.remove_store();
        site.clock.advance(HOUR);
        site.create_without_id("old");
        assert_eq!(site.loss(&expected), Some(ControlLoss::Foreign));
        assert!(!process.refresh("unknown"));
    }

    fn a_late_record_of_the_parking_store_is_compared_before_it_is_replaced(site) {
        let process = site.start();
        process.create_tenant("acme");
        process.runtime.block_on(process.follower.add_parking_record(Some("another".into())));
        process.assert_lost(ControlLoss::Foreign);
        assert_eq!(*process.follower.record().borrow(), None);
    }
}

#[test]
fn the_first_parking_record_is_kept() {
    let directory = tempfile::tempdir().unwrap();
    let location = Location::Directory(directory.path().to_owned());
    let store = ControlStore::open(&location).unwrap();
    let insert_parking_record = |store: &ControlStore, id: &str| {
        let record = ParkingRecord {
            id: id.into(),
            ..Default::default()
        };
        store
            .replace_parking_record("queue", None, Some(record))
            .unwrap()
    };
    assert_eq!(store.parking_record("queue").unwrap(), None);
    assert!(insert_parking_record(&store, "b"));
    assert!(!insert_parking_record(&store, "c"));
    assert_eq!(store.parking_record("queue").unwrap().unwrap().id, "b");
}
