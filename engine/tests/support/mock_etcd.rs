//! A server that answers as one member of etcd, and can be slow, or spoil an event of its watchers.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use bytes::{BufMut as _, Bytes, BytesMut};
use h2::server::SendResponse;
use h2::{RecvStream, SendStream};
use http::{HeaderMap, Request, Response};
use prost::Message;

/// The mistake that the server makes with the event of one write, unless it is slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    None,
    Missing,
    Repeated,
    /// The event comes after the next one.
    Late,
    /// The event comes in a message of 65 MiB, as a backlog may.
    Huge,
    /// Each write takes [`SLOW_WRITE`].
    Slow,
}

#[derive(Default)]
struct Store {
    revision: u64,
    keys: HashMap<String, KeyValue>,
    watches: Vec<SendStream<Bytes>>,
    late: Option<Bytes>,
}

/// The fields of all responses; their numbers do not collide.
#[derive(Message)]
struct Answer {
    #[prost(message, required, tag = "1")]
    header: Header,
    #[prost(message, optional, tag = "2")]
    found: Option<KeyValue>,
    /// `created` of a watch.
    #[prost(bool, tag = "3")]
    created: bool,
    /// `leader` of a status.
    #[prost(uint64, tag = "4")]
    leader: u64,
    #[prost(message, repeated, tag = "11")]
    events: Vec<Event>,
}

#[derive(Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member_id: u64,
    #[prost(uint64, tag = "3")]
    revision: u64,
}

#[derive(Message)]
struct Event {
    #[prost(message, required, tag = "2")]
    kv: KeyValue,
}

/// A request to put, or to read.
#[derive(Message)]
struct Question {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Clone, Message)]
struct KeyValue {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(uint64, tag = "3")]
    mod_revision: u64,
    #[prost(bytes = "vec", tag = "5")]
    value: Vec<u8>,
}

/// Starts the server on loopback, until the process ends. Returns its address.
pub fn start(flaw: Flaw) -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let (address, store) = (listener.local_addr().expect("an address"), Arc::<Mutex<Store>>::default());
    listener.set_nonblocking(true).expect("an option");
    let serve = async move {
        let listener = tokio::net::TcpListener::from_std(listener).expect("a runtime");
        while let Ok((socket, _)) = listener.accept().await {
            let store = store.clone();
            tokio::spawn(async move {
                let Ok(mut connection) = h2::server::handshake(socket).await else { return };
                while let Some(Ok((request, respond))) = connection.accept().await {
                    tokio::spawn(answer(request, respond, store.clone(), flaw));
                }
            });
        }
    };
    thread::spawn(|| {
        tokio::runtime::Builder::new_current_thread().enable_io().build().expect("a runtime").block_on(serve);
    });
    address.to_string()
}

async fn answer(
    request: Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
    store: Arc<Mutex<Store>>,
    flaw: Flaw,
) -> Option<()> {
    let (head, mut body) = request.into_parts();
    let message = body.data().await?.ok()?;
    body.flow_control().release_capacity(message.len()).ok()?;
    let mut stream = respond.send_response(Response::new(()), false).ok()?;
    let method = head.uri.path().rsplit('/').next()?;
    if flaw == Flaw::Slow && method == "Put" {
        tokio::task::spawn_blocking(|| thread::sleep(SLOW_WRITE)).await.ok()?;
    }
    let mut store = store.lock().expect("no task panics");
    let question = Question::decode(message.slice(5..)).unwrap_or_default();
    let found = store.keys.get(&question.key).filter(|_| method == "Range").cloned();
    if method == "Put" {
        store.put(question, flaw);
    }
    let header = Header { member_id: 1, revision: store.revision };
    let (created, leader) = (method == "Watch", (method == "Status").into());
    stream.send_data(framed(&Answer { header, found, created, leader, events: Vec::new() }), false).ok()?;
    if created {
        store.watches.push(stream);
        return Some(());
    }
    stream.send_trailers(HeaderMap::from_iter([("grpc-status".parse().ok()?, 0.into())])).ok()
}

impl Store {
    fn put(&mut self, Question { key, value }: Question, flaw: Flaw) {
        self.revision += 1;
        let kv = KeyValue { key, mod_revision: self.revision, value };
        self.keys.insert(kv.key.clone(), kv.clone());
        let is_huge = flaw == Flaw::Huge && self.revision == SPOILT_REVISION;
        let events = vec![Event { kv: if is_huge { KeyValue { value: vec![0; 65 << 20], ..kv } } else { kv } }];
        let event = framed(&Answer { events, ..Answer::default() });
        let sent = match if self.revision == SPOILT_REVISION { flaw } else { Flaw::None } {
            Flaw::None | Flaw::Huge | Flaw::Slow => [event].into_iter().chain(self.late.take()).collect(),
            Flaw::Missing => Vec::new(),
            Flaw::Repeated => vec![event; 2],
            Flaw::Late => Vec::from_iter(self.late.replace(event)),
        };
        for (watch, event) in (0..self.watches.len()).flat_map(|watch| sent.iter().map(move |event| (watch, event))) {
            let _ = self.watches[watch].send_data(event.clone(), false);
        }
    }
}

fn framed(answer: &Answer) -> Bytes {
    let mut bytes = BytesMut::from(&[0][..]);
    bytes.put_u32(answer.encoded_len() as u32);
    answer.encode(&mut bytes).expect("it grows");
    bytes.freeze()
}

pub const SPOILT_REVISION: u64 = 10;
pub const SLOW_WRITE: Duration = Duration::from_millis(200);
