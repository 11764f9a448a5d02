//! Fuzzes the handling of plugin verdicts, from the plugin's memory to the queue message and the HTTP response. Every
//! accepted event must produce a valid SQS message, and every outcome must produce a valid HTTP response.
//!
//! Each verdict is laid out as the component model specifies and is returned from a real sandbox, so the host reads it
//! exactly as it reads a real plugin's verdict. Some verdicts are byte patterns that no compiler would produce.

use std::cell::RefCell;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, LazyLock};

use arbitrary::{Arbitrary, Unstructured};
use hookgate_config::schema::Ordering;
use hookgate_ingest::outcome::Outcome;
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::tenants::SameIdPolicy;
use hookgate_interfaces::{Backend, MemoryPair};
use hookgate_message::{MAX_BROKER_ID, MAX_MESSAGE};
use hookgate_plugin_host::delivery::{Delivery, Verdict};
use hookgate_plugin_host::{
    CallResult, Manifest, Plugin, PluginFault, Sandbox, SandboxLimits, SourceSetup, WasmPlugin,
};

use crate::{component, gateway, policy, runtime};

/// The address of the verdict in the guest's memory. String addresses are offsets from here.
const VERDICT_ADDRESS: u32 = 0x8000;
/// The number of inputs after which the gateways are replaced, because an in-memory gateway keeps every accepted event.
const INPUTS_PER_GATEWAY: u32 = 4096;

#[derive(Debug, Arbitrary)]
struct Input<'a> {
    setting: u8,
    body: &'a [u8],
    headers: Vec<(&'a str, &'a [u8])>,
    generated: Made<'a>,
}

#[derive(Debug, Arbitrary)]
enum Made<'a> {
    Accept(Event<'a>),
    AcceptMany(Vec<Event<'a>>),
    Respond(Response<'a>),
    Reject(u8, &'a [u8]),
    Raw(&'a [u8]),
}

#[derive(Debug, Arbitrary)]
struct Event<'a> {
    id: Option<Text<'a>>,
    ordering_key: Option<Text<'a>>,
    kind: Option<Text<'a>>,
    signed_at: Option<u64>,
    occurred_at: Option<u64>,
    sequence: Option<Text<'a>>,
    response: Option<Response<'a>>,
    extra: Vec<(Text<'a>, Text<'a>)>,
}

/// A generated string: usually short, and sometimes close to the size limits for ids and messages.
#[derive(Debug, Arbitrary)]
enum Text<'a> {
    Plain(&'a str),
    Bytes(&'a [u8]),
    Long(&'a str, u16),
}

#[derive(Debug, Arbitrary)]
struct Response<'a> {
    status: u16,
    headers: Vec<(Text<'a>, Text<'a>)>,
    body: Vec<Text<'a>>,
}

impl Text<'_> {
    fn bytes(&self) -> Vec<u8> {
        match self {
            Self::Plain(text) => text.as_bytes().to_vec(),
            Self::Bytes(bytes) => bytes.to_vec(),
            Self::Long(text, times) => text.repeat(usize::from(*times) % 600).into_bytes(),
        }
    }
}

/// A builder for the guest's memory, starting at [`VERDICT_ADDRESS`]. `tests/guests/accept.wat` describes the layout.
#[derive(Default)]
struct Memory(Vec<u8>);

impl Memory {
    /// Allocates `length` zeroed bytes at an 8-byte-aligned offset and returns the offset.
    fn allocate(&mut self, length: usize) -> usize {
        let at = self.0.len().next_multiple_of(8);
        self.0.resize(at + length, 0);
        at
    }

    fn put(&mut self, at: usize, bytes: &[u8]) {
        self.0[at..at + bytes.len()].copy_from_slice(bytes);
    }

    fn put_list(&mut self, at: usize, list: usize, length: usize) {
        let address = VERDICT_ADDRESS + u32::try_from(list).unwrap_or(u32::MAX);
        self.put(at, &address.to_le_bytes());
        self.put(
            at + 4,
            &u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes(),
        );
    }

    fn put_text(&mut self, at: usize, bytes: &[u8]) {
        let offset = self.allocate(bytes.len());
        self.put(offset, bytes);
        self.put_list(at, offset, bytes.len());
    }

    fn put_option(&mut self, at: usize, text: Option<&Text>) {
        if let Some(text) = text {
            self.put(at, &[1]);
            self.put_text(at + 4, &text.bytes());
        }
    }

    fn put_time(&mut self, at: usize, time: Option<u64>) {
        if let Some(time) = time {
            self.put(at, &[1]);
            self.put(at + 8, &time.to_le_bytes());
        }
    }

    fn put_pairs(&mut self, at: usize, pairs: &[(Text, Text)]) {
        let list_offset = self.allocate(16 * pairs.len());
        for (n, (name, value)) in pairs.iter().enumerate() {
            self.put_text(list_offset + 16 * n, &name.bytes());
            self.put_text(list_offset + 16 * n + 8, &value.bytes());
        }
        self.put_list(at, list_offset, pairs.len());
    }

    fn put_response(&mut self, at: usize, response: &Response) {
        self.put(at, &response.status.to_le_bytes());
        self.put_pairs(at + 4, &response.headers);
        let parts = self.allocate(28 * response.body.len());
        for (n, part) in response.body.iter().enumerate() {
            self.put_text(parts + 28 * n + 4, &part.bytes());
        }
        self.put_list(at + 12, parts, response.body.len());
    }

    fn put_event(&mut self, at: usize, event: &Event) {
        self.put_option(at, event.id.as_ref());
        self.put_option(at + 12, event.ordering_key.as_ref());
        self.put_option(at + 24, event.kind.as_ref());
        self.put_time(at + 40, event.signed_at);
        self.put_time(at + 56, event.occurred_at);
        self.put_option(at + 72, event.sequence.as_ref());
        if let Some(response) = &event.response {
            self.put(at + 84, &[1]);
            self.put_response(at + 88, response);
        }
        self.put_pairs(at + 108, &event.extra);
    }

    fn put_events(&mut self, at: usize, events: &[&Event]) {
        let list = self.allocate(120 * events.len());
        for (n, event) in events.iter().enumerate() {
            self.put_event(list + 120 * n, event);
        }
        self.put_list(at, list, events.len());
    }

    fn from_generated(generated: &Made) -> Self {
        let mut memory = Self::default();
        if let Made::Raw(bytes) = generated {
            memory.0.extend_from_slice(bytes);
            return memory;
        }
        let verdict_offset = memory.allocate(24);
        match generated {
            Made::Accept(event) => memory.put_events(verdict_offset + 4, &[event]),
            Made::AcceptMany(events) => {
                memory.put_events(verdict_offset + 4, &events.iter().collect::<Vec<_>>());
            }
            Made::Respond(response) => {
                memory.put(verdict_offset, &[1]);
                memory.put_response(verdict_offset + 4, response);
            }
            Made::Reject(kind, reason) => {
                memory.put(verdict_offset, &[2, 0, 0, 0, *kind]);
                memory.put_text(verdict_offset + 8, reason);
            }
            Made::Raw(_) => {}
        }
        memory
    }
}

thread_local! {
    /// The encoded verdict that the guest returns next.
    static NEXT: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// Whether the last verdict accepted an event.
static ACCEPTS: AtomicBool = AtomicBool::new(false);

/// Wraps the echo guest so that its verdict is independent of the delivery's body.
struct Echo(WasmPlugin);

impl Plugin for Echo {
    fn manifest(&self) -> &Manifest {
        self.0.manifest()
    }

    fn handle(
        &self,
        delivery: &Arc<Delivery>,
        setup: &Arc<SourceSetup>,
    ) -> Result<CallResult, PluginFault> {
        let next = NEXT.with(RefCell::take);
        let call_result = self
            .0
            .handle(&delivery_from(delivery.headers.clone(), next), setup);
        let accepts = matches!(&call_result, Ok(call_result) if matches!(call_result.verdict, Verdict::Accept(_)));
        ACCEPTS.store(accepts, Relaxed);
        call_result
    }
}

fn delivery_from(headers: http::HeaderMap, body: Vec<u8>) -> Arc<Delivery> {
    Arc::new(Delivery {
        id: uuid::Uuid::nil(),
        received_at: 1_700_000_000_000,
        method: http::Method::POST,
        target: "/in/t/s".into(),
        rest: String::new(),
        headers,
        body: body.into(),
    })
}

static PLUGIN: LazyLock<Arc<Echo>> = LazyLock::new(|| {
    let sandbox = Sandbox::new(SandboxLimits {
        concurrent_calls: 1,
        ..SandboxLimits::default()
    })
    .expect("a sandbox");
    let bytes = component(include_str!("../../guests/echo.wat"));
    let plugin = sandbox.load(&bytes).expect("a plugin");
    Arc::new(Echo(plugin))
});

/// Returns one gateway for each combination of the `Ordering` and `SameId` settings.
fn gateways() -> Vec<Arc<Gateway<MemoryPair>>> {
    let settings = [Ordering::Key, Ordering::Source, Ordering::None].map(|ordering| {
        [SameIdPolicy::Compared, SameIdPolicy::Distinct].map(|same| policy(ordering, same))
    });
    let plugin = || Arc::<Echo>::clone(&PLUGIN);
    settings
        .into_iter()
        .flatten()
        .map(|policy| gateway(plugin(), policy))
        .collect()
}

fn check(gateway: &Gateway<MemoryPair>, outcome: Outcome, accepts: bool) {
    let is_valid_broker_id = |id: &str| {
        (1..=MAX_BROKER_ID).contains(&id.len()) && id.bytes().all(|b| b.is_ascii_graphic())
    };
    if accepts {
        // The only valid reason not to enqueue an accepted event is its size.
        let is_success = matches!(
            outcome,
            Outcome::Accepted(_) | Outcome::Duplicate(_) | Outcome::TooLarge
        );
        // The policy in these tests has no age limit.
        assert!(is_success, "an accepted event ended as {outcome:?}");
    }
    if let Outcome::Accepted(_) = outcome {
        let queued = gateway
            .backend
            .browse()
            .expect("memory")
            .list(0, usize::MAX)
            .expect("memory");
        let message = &queued.last().expect("an accepted event's message").message;
        assert_eq!(message.check(MAX_MESSAGE), Ok(()));
        assert!(
            is_valid_broker_id(&message.deduplication_id),
            "{:?}",
            message.deduplication_id
        );
        assert!(
            is_valid_broker_id(&message.group_id),
            "{:?}",
            message.group_id
        );
        assert!(message.attributes.len() <= 10, "{:?}", message.attributes);
    }
    let reply = outcome.into_response(Some(PLUGIN.manifest()));
    let mut response = http::Response::builder().status(reply.status);
    for (name, value) in &reply.headers {
        response = response.header(name, value);
    }
    let response = response.body(()).expect("an answer that HTTP takes");
    assert!(
        (200..600).contains(&response.status().as_u16()),
        "{response:?}"
    );
}

thread_local! {
    static WORLD: RefCell<(u32, Vec<Arc<Gateway<MemoryPair>>>)> = RefCell::new((0, gateways()));
    static RUNTIME: tokio::runtime::Runtime = runtime();
}

/// Runs the fuzz target on one input.
///
/// # Panics
///
/// Panics if the verdict leads to an invalid queue message or HTTP response.
pub fn run(input: &[u8]) {
    let Ok(input) = Input::arbitrary_take_rest(Unstructured::new(input)) else {
        return;
    };
    let mut headers = http::HeaderMap::new();
    for (name, value) in &input.headers {
        let name = http::HeaderName::try_from(*name);
        if let (Ok(name), Ok(value)) = (name, http::HeaderValue::from_bytes(value)) {
            headers.append(name, value);
        }
    }
    NEXT.set(Memory::from_generated(&input.generated).0);
    let gateway = WORLD.with_borrow_mut(|(inputs, gateways)| {
        *inputs += 1;
        if *inputs % INPUTS_PER_GATEWAY == 0 {
            *gateways = self::gateways();
        }
        Arc::clone(&gateways[usize::from(input.setting) % gateways.len()])
    });
    let source = gateway
        .tenants
        .load()
        .find("t", "s")
        .cloned()
        .expect("the source");
    let outcome = RUNTIME.with(|runtime| {
        runtime.block_on(async {
            let now = tokio::time::Instant::now();
            let delivery = delivery_from(headers, input.body.to_vec());
            gateway.deliver(&source, delivery, now, Arc::new(())).await
        })
    });
    check(&gateway, outcome, ACCEPTS.swap(false, Relaxed));
}
