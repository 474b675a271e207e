//! A session of `ZooKeeper`: records in its format Jute, each after its length, and answered in order.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use crate::adapter::{SessionBuffers, SystemReply, SystemRequest, SystemSession};

/// A connection with a session of its own.
#[derive(Default)]
pub(super) struct ZooKeeperSession {
    /// The parent of the nodes of all runs.
    root: String,
    has_greeted: bool,
    asked_timeout_ms: i32,
    /// `None` until the member has opened the session.
    granted_timeout: Option<Duration>,
    last_xid: i32,
    /// The open requests: the xid, the operation, and the caller's id.
    open: VecDeque<(i32, OpCode, u64)>,
    /// The keys of open swaps, by the caller's id. One that fails goes on with a read, since the error has no version.
    swaps: BTreeMap<u64, String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OpCode {
    Create = 1,
    Delete = 2,
    GetData = 4,
    SetData = 5,
    Sync = 9,
    Close = -11,
}

impl ZooKeeperSession {
    /// Creates a session that asks for a timeout, or else for one that outlasts any pause.
    pub(super) fn new(root: &str, timeout: Option<Duration>) -> Self {
        let asked_timeout_ms = timeout.map_or(TIMEOUT_MS, |timeout| timeout.as_millis() as i32);
        Self { root: root.into(), asked_timeout_ms, ..Self::default() }
    }

    /// Appends a request, whose fields are written by `fields`.
    fn send(&mut self, id: u64, op: OpCode, output: &mut BytesMut, fields: impl FnOnce(&mut BytesMut)) {
        // Negative xids are the server's own.
        self.last_xid = self.last_xid % i32::MAX + 1;
        self.open.push_back((self.last_xid, op, id));
        put_record(output, |record| {
            record.put_i32(self.last_xid);
            record.put_i32(op as i32);
            fields(record);
        });
    }

    fn get_data(&mut self, id: u64, key: &str, output: &mut BytesMut) {
        self.send(id, OpCode::GetData, output, |record| {
            put_buffer(record, key.as_bytes());
            record.put_u8(NO_WATCH);
        });
    }

    fn set_data(&mut self, id: u64, key: &str, value: &[u8], version: i32, output: &mut BytesMut) {
        self.send(id, OpCode::SetData, output, |record| {
            put_buffer(record, key.as_bytes());
            put_buffer(record, value);
            record.put_i32(version);
        });
    }

    fn on_record(&mut self, mut record: Bytes, output: &mut BytesMut) -> io::Result<Option<(u64, SystemReply)>> {
        if !self.is_ready() {
            // The version of the protocol comes first. A refused session has no time-out.
            let (0, timeout_ms @ 1..) = (record.try_get_i32()?, record.try_get_i32()?) else {
                return Err(invalid("it refuses a session"));
            };
            self.granted_timeout = Some(Duration::from_millis(timeout_ms.unsigned_abs().into()));
            return Ok(None);
        }
        let (xid, _zxid, error) = (record.try_get_i32()?, record.try_get_i64()?, record.try_get_i32()?);
        let (_, op, id) =
            self.open.pop_front().filter(|open| open.0 == xid).ok_or_else(|| invalid("it responds out of order"))?;
        let swapped = self.swaps.remove(&id);
        let reply = match (op, error) {
            (OpCode::SetData, BAD_VERSION) => {
                let key = swapped.ok_or_else(|| invalid("it refuses a write without a condition"))?;
                self.get_data(id, &key, output);
                self.swaps.insert(id, key);
                return Ok(None);
            }
            (OpCode::SetData, 0) => SystemReply::DoneAt(version_in(&record)?),
            (OpCode::Sync | OpCode::Close, 0) => return Ok(None),
            // The read after a failed sync would be stale, so it must not be answered.
            (OpCode::Sync, _) => return Err(io::Error::other(format!("a sync failed with error {error}"))),
            (OpCode::GetData, 0) => {
                let len = record.try_get_i32()?.max(0) as usize;
                if len > record.len() {
                    return Err(invalid("a value is cut short"));
                }
                // A key is created with an empty value, which stands for none.
                let (value, version) = ((len > 0).then(|| record.split_to(len)), version_in(&record)?);
                if swapped.is_some() {
                    SystemReply::Conflict(value, version)
                } else {
                    SystemReply::ValueAt(value, version)
                }
            }
            (OpCode::GetData, NO_NODE) => SystemReply::Value(None),
            (_, 0) | (OpCode::Delete, NO_NODE | NOT_EMPTY) => SystemReply::Done,
            (OpCode::Create, NODE_EXISTS) => SystemReply::Exists,
            (_, NO_NODE) => SystemReply::Failed("a node of the run is gone".into()),
            (_, NO_AUTH | NEEDS_SASL) => SystemReply::Failed(format!(
                "it rejects clients without authentication; create {}, and give everyone all rights on it",
                self.root
            )),
            (_, QUOTA_EXCEEDED) => SystemReply::Failed(format!(
                "a quota on {} is exceeded; lower `load.keys` or `load.payload`",
                self.root
            )),
            _ => SystemReply::Unknown(format!("error {error}")),
        };
        Ok(Some((id, reply)))
    }
}

impl SystemSession for ZooKeeperSession {
    fn request(&mut self, id: u64, request: SystemRequest<'_>, buffers: &mut SessionBuffers) {
        let output = &mut buffers.output;
        match request {
            SystemRequest::Put(key, value) => self.set_data(id, key, value, ANY_VERSION, output),
            SystemRequest::Swap(key, value, version) => {
                self.swaps.insert(id, key.into());
                self.set_data(id, key, value, version as i32, output);
            }
            SystemRequest::Get(key) => {
                self.send(id, OpCode::Sync, output, |record| put_buffer(record, key.as_bytes()));
                self.get_data(id, key, output);
            }
            SystemRequest::StaleGet(key) => self.get_data(id, key, output),
            SystemRequest::Create(key) => self.request(id, SystemRequest::Insert(key, &[]), buffers),
            SystemRequest::Insert(key, value) => self.send(id, OpCode::Create, output, |record| {
                put_buffer(record, key.as_bytes());
                put_buffer(record, value);
                // A list of one entry of access control.
                record.put_i32(1);
                record.put_i32(ALL_PERMISSIONS);
                put_buffer(record, b"world");
                put_buffer(record, b"anyone");
                record.put_i32(PERSISTENT);
            }),
            SystemRequest::Delete(key) => self.send(id, OpCode::Delete, output, |record| {
                put_buffer(record, key.as_bytes());
                record.put_i32(ANY_VERSION);
            }),
            SystemRequest::Status
            | SystemRequest::DeleteAll(_)
            | SystemRequest::HandOver(_)
            | SystemRequest::Watch(..) => {
                buffers
                    .replies
                    .push((id, SystemReply::Failed(format!("a ZooKeeper session does not support {request:?}"))));
            }
        }
    }

    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        if !std::mem::replace(&mut self.has_greeted, true) {
            put_record(&mut buffers.output, |record| {
                // The version of the protocol and the last zxid seen; then the time-out, and no earlier session.
                record.put_bytes(0, 4 + 8);
                record.put_i32(self.asked_timeout_ms);
                record.put_i64(0);
                put_buffer(record, &[0; 16]);
                record.put_u8(NOT_READ_ONLY);
            });
        }
        while let Some(len) = buffers.input.first_chunk().map(|&prefix| u32::from_be_bytes(prefix) as usize) {
            if len > MAX_RECORD_BYTES {
                return Err(invalid("its response is not ZooKeeper's"));
            }
            if buffers.input.len() < PREFIX_BYTES + len {
                break;
            }
            buffers.input.advance(PREFIX_BYTES);
            buffers.replies.extend(self.on_record(buffers.input.split_to(len).freeze(), &mut buffers.output)?);
        }
        Ok(())
    }

    fn is_ready(&self) -> bool {
        self.granted_timeout.is_some()
    }

    fn gives_up_after(&mut self, silence: Duration) -> bool {
        // The `readTimeout` of the Java client.
        self.granted_timeout.is_some_and(|timeout| silence >= timeout * 2 / 3)
    }

    fn close(&mut self, buffers: &mut SessionBuffers) {
        self.send(0, OpCode::Close, &mut buffers.output, |_| ());
    }
}

fn put_record(output: &mut BytesMut, fields: impl FnOnce(&mut BytesMut)) {
    let start = output.len();
    output.put_u32(0);
    fields(output);
    let len = (output.len() - start - PREFIX_BYTES) as u32;
    output[start..][..PREFIX_BYTES].copy_from_slice(&len.to_be_bytes());
}

fn put_buffer(record: &mut BytesMut, bytes: &[u8]) {
    record.put_u32(bytes.len() as u32);
    record.put_slice(bytes);
}

/// Returns the version in a node's `Stat`, which follows two zxids and two times.
fn version_in(stat: &[u8]) -> io::Result<u64> {
    Ok(stat.get(4 * size_of::<i64>()..).unwrap_or_default().try_get_u32()?.into())
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why)
}

/// The time-out that the run's own sessions ask for: longer than any pause of a member. A server may grant less.
pub(super) const TIMEOUT_MS: i32 = 15 * 60 * 1000;
const PREFIX_BYTES: usize = 4;
const MAX_RECORD_BYTES: usize = 16 << 20;
const ANY_VERSION: i32 = -1;
const NO_WATCH: u8 = 0;
const NOT_READ_ONLY: u8 = 0;
const ALL_PERMISSIONS: i32 = 31;
const PERSISTENT: i32 = 0;
const NO_NODE: i32 = -101;
const NO_AUTH: i32 = -102;
const BAD_VERSION: i32 = -103;
const NODE_EXISTS: i32 = -110;
const NOT_EMPTY: i32 = -111;
const NEEDS_SASL: i32 = -124;
const QUOTA_EXCEEDED: i32 = -125;

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    /// Returns a session with a read under way, and the records that would answer it.
    fn reading() -> (ZooKeeperSession, SessionBuffers, BytesMut) {
        let (mut session, mut buffers) = (ZooKeeperSession::default(), SessionBuffers::default());
        put_record(&mut buffers.input, |record| record.put_i64(4000));
        session.exchange(&mut buffers).expect("a session");
        session.request(7, SystemRequest::Get("/a"), &mut buffers);
        let mut answers = BytesMut::new();
        for (xid, data) in [(1, &b"/a"[..]), (2, b"value")] {
            put_record(&mut answers, |record| {
                record.put_i32(xid);
                record.put_bytes(0, 8 + 4);
                put_buffer(record, data);
                record.put_bytes(0, 4 * 8);
                record.put_i32(9);
            });
        }
        (session, buffers, answers)
    }

    #[test]
    fn a_read_is_answered_after_its_sync_however_the_bytes_arrive() {
        let (mut session, mut buffers, answers) = reading();
        for byte in answers {
            assert_eq!(buffers.replies, []);
            buffers.input.put_u8(byte);
            session.exchange(&mut buffers).expect("valid records");
        }
        assert_eq!(buffers.replies, [(7, SystemReply::ValueAt(Some("value".into()), 9))]);
    }

    #[test]
    fn a_silent_member_is_left_after_two_thirds_of_the_timeout_that_it_grants() {
        let mut session = ZooKeeperSession::new("/a", Some(Duration::from_secs(30)));
        let mut buffers = SessionBuffers::default();
        put_record(&mut buffers.input, |record| record.put_i64(6000));
        session.exchange(&mut buffers).expect("a session");
        assert_eq!(buffers.output[PREFIX_BYTES + 12..][..4], 30_000_i32.to_be_bytes());
        assert_eq!([3999, 4000].map(|ms| session.gives_up_after(Duration::from_millis(ms))), [false, true]);
    }

    #[test]
    fn damaged_records_give_at_most_one_reply() {
        let mut prng = Prng::new(1);
        for _ in 0..20_000 {
            let (mut session, mut buffers, mut answers) = reading();
            for _ in 0..=prng.below(3) {
                let at = prng.below(answers.len() as u64) as usize;
                answers[at] = prng.below(256) as u8;
            }
            buffers.input = answers;
            let _ = session.exchange(&mut buffers);
            assert!(buffers.replies.len() <= 1, "{:?}", buffers.replies);
        }
    }
}
