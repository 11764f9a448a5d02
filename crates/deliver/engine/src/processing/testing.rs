//! A processor without a queue, for unit tests.

use std::sync::Mutex;

use hookgate_interfaces::failure::Failure;
use hookgate_message::Received;
use hookgate_parking::file::FileParking;
use hookgate_policy::backoff::Backoff;
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::destination::{Destination, Destinations};
use tempfile::TempDir;

use super::*;
use crate::routing::Declaration;
use crate::routing::route::{Route, RouteIndex};

/// Records the ids of the events that it accepts. Rejects the body `reject: ERROR` with that error, and responds to the id
/// `limited` with 429.
#[derive(Default)]
pub(crate) struct Recorder(pub Mutex<Vec<String>>, Option<Pace>);

impl Deliver for Recorder {
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        if let Some(error) = event.body.strip_prefix(b"reject: ") {
            return Err(Failure::Permanent(String::from_utf8_lossy(error).into()));
        }
        self.0.lock().unwrap().push(event.id.to_owned());
        Ok(())
    }

    fn pace(&self) -> Option<&Pace> {
        self.1.as_ref()
    }
}

/// Returns a destination whose circuit opens for five seconds after three failures.
pub(crate) fn destination<D>(call: D) -> Destination<D> {
    let breaker = Breaker::new(hookgate_policy::breaker::Limits {
        failures: 3,
        rest: Duration::from_secs(5),
    });
    Destination { call, breaker }
}

pub(crate) type TestProcessor = Processor<Recorder>;

/// Returns a routing that sends all events to the destination `app`.
pub(crate) fn routing(declaration: Declaration) -> Arc<Routing<Recorder>> {
    paced_routing(declaration, None)
}

pub(crate) fn paced_routing(
    declaration: Declaration,
    pace: Option<Pace>,
) -> Arc<Routing<Recorder>> {
    let destination = destination(Recorder(Mutex::default(), pace));
    Arc::new(Routing::new(
        [("app".to_owned(), destination)].into(),
        [("app".to_owned(), declaration)].into(),
        RouteIndex::new(vec![Route::all_to("app")]),
        Backoff::default(),
    ))
}

/// Returns a processor with [`routing`], and the directory of its parking store.
pub(crate) fn processor(declaration: Declaration) -> (Arc<TestProcessor>, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let empty = Routing::plain(
        Destinations::<Recorder>::new(),
        Vec::new(),
        Backoff::default(),
    );
    let work = Processor::new(
        empty,
        Arc::new(FileParking::open(directory.path()).unwrap()),
        Arc::default(),
        CancellationToken::new(),
        &Limits::default(),
    );
    work.routing.current.store(routing(declaration));
    (Arc::new(work), directory)
}
