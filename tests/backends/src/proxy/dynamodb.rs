//! A proxy that adds what a DynamoDB emulator lacks: it counts capacity units, throttles partition keys, cancels
//! overlapping transactions and stalls requests.
//!
//! It knows only the tables and calls of Hookgate. The key attributes are `pk` and `sk`, and a query names its partition
//! key `:pk`. A read is billed as strongly consistent, by the items that it returns. Batch operations are not counted.
//!
//! A conflict cancels a transaction on the same items only once, so that no test depends on the timing of its retries.
//! [`DynamoProxy::slow_transactions`] ends that exception.

mod request;
mod units;

use std::collections::{HashMap, HashSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use request::{Action, ItemId, ItemWrite, Request, json_body};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};

use super::{Protocol, read};

/// The totals of the requests through a proxy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// The read capacity units.
    pub read_units: usize,
    /// The write capacity units.
    pub write_units: usize,
    /// The number of items that reads have returned.
    pub items_read: usize,
    /// The number of requests that were rejected because of an open transaction.
    pub conflicts: usize,
    /// The number of transactions that were not cancelled by the proxy.
    pub transactions: usize,
}

/// A proxy for DynamoDB on a free port. Dropping it closes the listener and all connections.
#[derive(Debug)]
pub struct DynamoProxy {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
    accepting: JoinHandle<()>,
}

/// Holds back one request until it is dropped. A transaction stays open meanwhile.
#[derive(Debug)]
pub struct Stall {
    reached: oneshot::Receiver<()>,
    _release: oneshot::Sender<()>,
}

/// The proxy's side of a [`Stall`].
#[derive(Debug)]
struct PendingStall {
    reached: oneshot::Sender<()>,
    released: oneshot::Receiver<()>,
}

#[derive(Debug, Default)]
struct State {
    usage: Usage,
    /// The size of each stored item in bytes.
    sizes: HashMap<ItemId, usize>,
    throttled: HashSet<String>,
    /// The stalls that no request has reached yet, by partition key.
    stalls: HashMap<String, PendingStall>,
    /// The items of the open transactions, by the client's address.
    open: HashMap<SocketAddr, Vec<ItemId>>,
    /// The items of the transactions that a conflict has cancelled.
    cancelled: HashSet<Vec<ItemId>>,
    /// The additional time for which each transaction stays open.
    transaction_delay: Option<Duration>,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl DynamoProxy {
    /// Starts a proxy for the emulator at `upstream`, whose tables must be empty.
    pub async fn start(upstream: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let state = Arc::new(Mutex::new(State::default()));
        Ok(Self {
            address: listener.local_addr()?,
            accepting: tokio::spawn(accept(listener, upstream, Arc::clone(&state))),
            state,
        })
    }

    /// Returns the proxy's endpoint URL.
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Returns the usage since the previous call.
    pub fn take_usage(&self) -> Usage {
        std::mem::take(&mut lock(&self.state).usage)
    }

    /// Throttles all requests for a partition key.
    pub fn throttle(&self, partition: &str) {
        lock(&self.state).throttled.insert(partition.to_owned());
    }

    /// Ends the throttling of all partition keys.
    pub fn end_throttling(&self) {
        lock(&self.state).throttled.clear();
    }

    /// Keeps each transaction open for this much longer, and cancels every transaction that overlaps with it.
    pub fn slow_transactions(&self, delay: Duration) {
        lock(&self.state).transaction_delay = Some(delay);
    }

    /// Stalls the next request for a partition key.
    pub fn stall(&self, partition: &str) -> Stall {
        let (report, reached) = oneshot::channel();
        let (release, released) = oneshot::channel();
        let pending = PendingStall {
            reached: report,
            released,
        };
        lock(&self.state)
            .stalls
            .insert(partition.to_owned(), pending);
        Stall {
            reached,
            _release: release,
        }
    }
}

impl Drop for DynamoProxy {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

impl Stall {
    /// Waits until a request is stalled. Call this only once.
    pub async fn until_reached(&mut self) {
        let _ = (&mut self.reached).await;
    }
}

impl State {
    fn is_in_transaction(&self, write: &ItemWrite) -> bool {
        self.open.values().any(|items| items.contains(&write.id))
    }

    /// Bills a write, whether or not it has been applied.
    fn bill(&mut self, write: &ItemWrite, new_size: usize, is_transaction: bool) {
        let old_size = self.sizes.get(&write.id).copied().unwrap_or_default();
        self.usage.write_units += units::write_units(old_size, new_size, is_transaction);
    }

    /// Returns the error response for a call that is no transaction, if DynamoDB would reject it.
    fn reject(&mut self, request: &Request) -> Option<Vec<u8>> {
        let is_throttled = |partition: &String| self.throttled.contains(partition);
        if request.partitions.iter().any(is_throttled) {
            return Some(error_response("ThrottlingException", &[]));
        }
        if request
            .writes
            .iter()
            .any(|write| self.is_in_transaction(write))
        {
            self.usage.conflicts += 1;
            return Some(error_response("TransactionConflictException", &[]));
        }
        None
    }

    /// Opens a transaction, or returns the response that cancels it.
    fn begin_transaction(&mut self, client: SocketAddr, request: &Request) -> Option<Vec<u8>> {
        const THROTTLED: &str = "ThrottlingError";
        const CONFLICT: &str = "TransactionConflict";
        let items: Vec<ItemId> = request
            .writes
            .iter()
            .map(|write| write.id.clone())
            .collect();
        let may_conflict = self.transaction_delay.is_some() || !self.cancelled.contains(&items);
        let mut reasons = Vec::new();
        for write in &request.writes {
            reasons.push(if self.throttled.contains(&write.id.partition) {
                THROTTLED
            } else if may_conflict && self.is_in_transaction(write) {
                CONFLICT
            } else {
                "None"
            });
        }
        if reasons.contains(&CONFLICT) {
            self.usage.conflicts += 1;
            self.cancelled.insert(items);
        } else if !reasons.contains(&THROTTLED) {
            self.usage.transactions += 1;
            self.open.insert(client, items);
            return None;
        }
        for (write, reason) in request.writes.iter().zip(&reasons) {
            if *reason != THROTTLED {
                self.bill(write, write.requested_size(), true);
            }
        }
        Some(error_response("TransactionCanceledException", &reasons))
    }

    fn take_stall(&mut self, request: &Request) -> Option<PendingStall> {
        let mut partitions = request.partitions.iter();
        partitions.find_map(|partition| self.stalls.remove(partition))
    }

    fn bill_read(&mut self, response: &Value) {
        let items = response["Items"].as_array().into_iter().flatten();
        let sizes: Vec<usize> = items
            .chain(response.get("Item"))
            .map(units::item_size)
            .collect();
        self.usage.items_read += sizes.len();
        self.usage.read_units += units::read_units(&sizes);
    }
}

/// Builds an error response. `reasons` has a code for each item of a cancelled transaction.
fn error_response(name: &str, reasons: &[&str]) -> Vec<u8> {
    let kind = format!("com.amazonaws.dynamodb.v20120810#{name}");
    let mut body = json!({ "__type": kind, "Message": name });
    if !reasons.is_empty() {
        body["CancellationReasons"] = reasons.iter().map(|code| json!({ "Code": code })).collect();
    }
    let body = body.to_string();
    let head = "HTTP/1.1 400 Bad Request\r\ncontent-type: application/x-amz-json-1.0";
    format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).into_bytes()
}

async fn accept(listener: TcpListener, upstream: SocketAddr, state: Arc<Mutex<State>>) {
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        connections.spawn(serve(client, upstream, Arc::clone(&state)));
    }
}

async fn serve(
    mut client: TcpStream,
    upstream: SocketAddr,
    state: Arc<Mutex<State>>,
) -> io::Result<()> {
    let address = client.peer_addr()?;
    let mut server = TcpStream::connect(upstream).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let mut buffer = Vec::new();
    while let Some(bytes) = read(&mut client, &mut buffer, |bytes, _| {
        Protocol::Http.request_length(bytes)
    })
    .await?
    {
        let request = Request::parse(bytes);
        let rejection = if request.is_transaction() {
            lock(&state).begin_transaction(address, &request)
        } else {
            lock(&state).reject(&request)
        };
        if let Some(response) = rejection {
            client.write_all(&response).await?;
            continue;
        }
        let stall = lock(&state).take_stall(&request);
        if let Some(stall) = stall {
            let _ = stall.reached.send(());
            let _ = stall.released.await;
        }
        let delay = lock(&state).transaction_delay;
        if let Some(delay) = delay.filter(|_| request.is_transaction()) {
            tokio::time::sleep(delay).await;
        }
        let response = forward_and_bill(&mut server, &request, &state).await;
        lock(&state).open.remove(&address);
        client.write_all(&response?).await?;
    }
    Ok(())
}

/// Sends a request to the emulator, bills it, and returns the response.
async fn forward_and_bill(
    server: &mut TcpStream,
    request: &Request,
    state: &Mutex<State>,
) -> io::Result<Vec<u8>> {
    let response = exchange(server, &request.bytes).await?;
    let body = json_body(&response);
    let is_transaction = request.is_transaction();
    match body["__type"]
        .as_str()
        .and_then(|kind| kind.rsplit('#').next())
    {
        None if request.is_read() => lock(state).bill_read(&body),
        None => {
            for write in &request.writes {
                let size = match write.action {
                    Action::Put(size) => size,
                    Action::Delete => 0,
                    Action::Update => {
                        let item_response = exchange(server, &request.get_item(write)).await?;
                        units::item_size(&json_body(&item_response)["Item"])
                    }
                };
                let mut state = lock(state);
                state.bill(write, size, is_transaction);
                state.sizes.insert(write.id.clone(), size);
            }
        }
        Some("ConditionalCheckFailedException" | "TransactionCanceledException") => {
            for write in &request.writes {
                lock(state).bill(write, write.requested_size(), is_transaction);
            }
        }
        Some(_) => {}
    }
    Ok(response)
}

async fn exchange(server: &mut TcpStream, request: &[u8]) -> io::Result<Vec<u8>> {
    server.write_all(request).await?;
    let mut buffer = Vec::new();
    let response = read(server, &mut buffer, |bytes, is_eof| {
        Protocol::Http.reply_length(request, bytes, is_eof)
    })
    .await?;
    response.ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof))
}
