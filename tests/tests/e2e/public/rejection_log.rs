//! Reads the rejections in a gateway's log, one at a time.

use hookgate_tests::poll::until;
use hookgate_tests::site::Site;

use super::KEY;

/// Reads the log lines about rejected deliveries from a site's log, in order.
pub(super) struct RejectionLog<'a> {
    site: &'a Site,
    seen: usize,
}

impl<'a> RejectionLog<'a> {
    pub(super) fn for_site(site: &'a Site) -> Self {
        Self { site, seen: 0 }
    }

    /// Waits for the next rejection to be logged and returns its line.
    pub(super) async fn next(&mut self) -> String {
        let site = self.site;
        let seen_count = self.seen;
        let line = || {
            let log = site.log();
            assert!(!log.contains(KEY), "{log}");
            let complete_lines = log
                .split_inclusive('\n')
                .filter(|line| line.ends_with('\n'));
            let is_rejection =
                |line: &&str| line.contains(": rejected ") || line.contains(" refused ");
            complete_lines
                .filter(is_rejection)
                .nth(seen_count)
                .map(str::to_owned)
        };
        until("a refusal's line", async || line().is_some()).await;
        self.seen += 1;
        line().unwrap()
    }
}
