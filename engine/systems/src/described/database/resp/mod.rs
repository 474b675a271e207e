//! A connection in RESP, to a server of Valkey or Redis, a node of a sharded cluster, or a Sentinel. Replies come in order.

use std::collections::VecDeque;
use std::io;

use bytes::{Buf as _, BytesMut};
use quorumbench_config::spec::{OwnSetting, Point, SettingForm};
use quorumbench_protocols::SettingError;

use super::client::{Client, NOT_LOGGED_IN, PIPELINE, denied};
use crate::adapter::secret::{PASSWORD, SENTINEL_PASSWORD, password_in};
use crate::adapter::{MemberStatus, SessionBuffers, SystemReply, SystemRequest, SystemSession};
use crate::described::encoding::{key_bytes, put_key, put_value, value_of};
use crate::described::quoting::{malformed, quote};

mod status;
mod value;

use status::Info;
use value::{Unparsed, Value, put_command, put_header};

#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub(super) struct Session {
    system: String,
    /// The arguments of each `AUTH` that is still to be tried.
    logins: VecDeque<Vec<String>>,
    has_user: bool,
    may_send_password: bool,
    /// `None` for the database 0, which needs no `SELECT`.
    database: Option<String>,
    master_name: Option<String>,
    /// The replicas that must have a write, and the command that waits for them.
    replicas: i64,
    wait_command: BytesMut,
    /// True if each command follows `ASKING`.
    is_asking: bool,
    has_one_address: bool,
    max_reply_bytes: usize,
    stage: Stage,
    expected: VecDeque<Expected>,
    /// True if the output has writes that no `WAIT` follows yet.
    needs_wait: bool,
    /// The writes that the primary has, and that the next reply to `WAIT` decides.
    unconfirmed: Vec<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    New,
    LoggingIn,
    Ready,
    /// A new connection may reach a member that takes the commands.
    Closing,
}

/// The command that the next reply is for, with the id of its request.
enum Expected {
    /// `INFO` before any login. The password goes only to a server that has asked for one in RESP.
    Probe,
    Auth,
    Select,
    Asking,
    Wait,
    Set(u64),
    Get(u64),
    Del(u64),
    Info(u64),
    Nodes(u64, Box<MemberStatus>),
    Masters(u64, Box<MemberStatus>),
}

impl Session {
    pub(super) fn new(client: &Client<'_>) -> Self {
        let settings = client.settings;
        let login = |user: Option<&String>, password: Option<&String>| {
            Some(user.into_iter().chain([password?]).cloned().collect::<Vec<_>>())
        };
        // Before a login, nothing tells a Sentinel from a server.
        let of_sentinel = sentinel_password().filter(|_| settings.is_attached() && client.is_for_status);
        let user = client.user.as_ref();
        let mut logins = vec![
            login(user, client.password.as_ref()),
            login(None, of_sentinel.as_ref()),
            login(user, of_sentinel.as_ref()),
        ];
        logins.dedup();
        let max_replicas = if settings.is_attached() { usize::MAX } else { settings.cluster.len().saturating_sub(1) };
        let replicas = client.setting(WAIT).parse().unwrap_or(0).min(max_replicas);
        let mut wait_command = BytesMut::new();
        put_command(&mut wait_command, &["WAIT", &replicas.to_string(), WAIT_TIMEOUT_MS]);
        Self {
            system: client.system.into(),
            logins: logins.into_iter().flatten().collect(),
            has_user: user.is_some(),
            may_send_password: client.may_send_password(),
            database: Some(client.setting(DATABASE)).filter(|number| number != "0" && !client.is_for_status),
            master_name: Some(client.setting(MASTER_NAME)).filter(|name| name != "auto"),
            replicas: i64::try_from(replicas).unwrap_or(i64::MAX),
            wait_command,
            is_asking: settings.is_asking,
            has_one_address: client.has_one_address(),
            max_reply_bytes: client.max_reply_bytes,
            stage: Stage::New,
            expected: VecDeque::new(),
            needs_wait: false,
            unconfirmed: Vec::new(),
        }
    }

    fn send(&mut self, output: &mut BytesMut, words: &[&str], expected: Expected) {
        put_command(output, words);
        self.expected.push_back(expected);
    }

    /// Appends a command on a key, and on a value if it has one. `start` has all before the key.
    fn send_keyed(&mut self, output: &mut BytesMut, start: &[u8], path: &str, value: Option<&[u8]>) {
        if self.is_asking {
            self.send(output, &["ASKING"], Expected::Asking);
        }
        output.extend_from_slice(start);
        put_header(output, b'$', key_bytes(path));
        put_key(output, path);
        output.extend_from_slice(b"\r\n");
        if let Some(value) = value {
            put_header(output, b'$', value.len());
            put_value(output, value);
            output.extend_from_slice(b"\r\n");
        }
    }

    /// Handles a reply, whose bytes are `raw`.
    fn on_reply(
        &mut self,
        value: Value<'_>,
        raw: &[u8],
        output: &mut BytesMut,
        replies: &mut Vec<(u64, SystemReply)>,
    ) -> io::Result<()> {
        let Some(expected) = self.expected.pop_front() else { return Err(malformed("a reply to no request", raw)) };
        match (expected, value) {
            (Expected::Set(id), Value::Text(b"OK")) if self.replicas > 0 => self.unconfirmed.push(id),
            (Expected::Set(id), Value::Text(b"OK")) | (Expected::Del(id), Value::Integer(_)) => {
                replies.push((id, SystemReply::Done));
            }
            (Expected::Get(id), Value::Text(text)) => replies.push((id, SystemReply::Value(value_of(text)))),
            (Expected::Get(id), Value::Null) => replies.push((id, SystemReply::Value(None))),
            (Expected::Wait, value @ (Value::Integer(_) | Value::Error(_))) => {
                let reply = self.reply_to_wait(&value, raw);
                replies.extend(self.unconfirmed.drain(..).map(|id| (id, reply.clone())));
            }
            (Expected::Asking, _) => {}
            (Expected::Info(id), Value::Text(text)) => {
                let info = Info(&String::from_utf8_lossy(text));
                if info.is_sentinel() {
                    self.send(output, &["SENTINEL", "MASTERS"], Expected::Masters(id, info.status().into()));
                } else if info.is_sharded() {
                    self.send(output, &["CLUSTER", "NODES"], Expected::Nodes(id, info.status().into()));
                } else {
                    replies.push((id, SystemReply::Status(info.status())));
                }
            }
            // A proxy may have no `INFO`.
            (Expected::Info(id), Value::Error(error)) if error.starts_with(UNKNOWN_COMMAND) => {
                replies.push((id, SystemReply::Status(Info("").status())));
            }
            (Expected::Nodes(id, status), Value::Text(text)) => {
                let status = status::with_nodes(*status, &String::from_utf8_lossy(text));
                replies.push((
                    id,
                    SystemReply::Status(status.ok_or_else(|| malformed("an invalid list of nodes", text))?),
                ));
            }
            (Expected::Masters(id, status), Value::Array(masters)) => {
                replies.push((
                    id,
                    SystemReply::Status(status::with_masters(*status, &masters, self.master_name.as_deref())),
                ));
            }
            (
                Expected::Set(id)
                | Expected::Get(id)
                | Expected::Del(id)
                | Expected::Info(id)
                | Expected::Nodes(id, _)
                | Expected::Masters(id, _),
                Value::Error(error),
            ) => replies.push((id, self.reply_to_error(error))),
            (expected @ (Expected::Probe | Expected::Auth | Expected::Select), value) => {
                self.go_on_with_login(&expected, &value, raw, output)?;
            }
            _ => return Err(malformed("a reply of another type than its command has", raw)),
        }
        Ok(())
    }

    fn go_on_with_login(
        &mut self,
        sent: &Expected,
        value: &Value<'_>,
        raw: &[u8],
        output: &mut BytesMut,
    ) -> io::Result<()> {
        let system = &self.system;
        let needs_login = match (sent, value) {
            (Expected::Probe, Value::Text(text)) => {
                self.has_user && !Info(&String::from_utf8_lossy(text)).is_sentinel()
            }
            (Expected::Probe, Value::Error(error)) if error.starts_with(UNKNOWN_COMMAND) => !self.logins.is_empty(),
            (Expected::Probe, Value::Error(error)) if matches!(code_of(error), b"NOAUTH" | b"NOPERM") => true,
            (Expected::Probe, Value::Error(error)) if code_of(error) != b"DENIED" => {
                return Err(io::Error::other(format!("it answered {}", quote(error))));
            }
            (Expected::Auth, Value::Error(_)) => true,
            (Expected::Auth | Expected::Select, Value::Text(b"OK")) => false,
            (Expected::Select, _) => {
                return Err(denied(format!("it answered {}; check `{system}.database`", quote(raw))));
            }
            _ => return Err(denied(format!("it answered {}", quote(raw)))),
        };
        if !needs_login {
            match self.database.take() {
                Some(number) => self.send(output, &["SELECT", &number], Expected::Select),
                None => self.stage = Stage::Ready,
            }
            return Ok(());
        }
        let Some(login) = self.logins.pop_front() else {
            let answer = if let Value::Error(error) = value { quote(error) } else { "without a login".into() };
            return Err(denied(format!(
                "it answered {answer}; check `{system}.user` and {PASSWORD}, or for a Sentinel {SENTINEL_PASSWORD}"
            )));
        };
        if !self.may_send_password {
            return Err(denied(format!(
                "the password would cross the network in plain text; use TLS, or set `{system}.plaintext_password`"
            )));
        }
        let words: Vec<&str> = ["AUTH"].into_iter().chain(login.iter().map(String::as_str)).collect();
        self.send(output, &words, Expected::Auth);
        Ok(())
    }

    fn reply_to_wait(&self, value: &Value<'_>, raw: &[u8]) -> SystemReply {
        let (system, wanted) = (&self.system, self.replicas);
        match *value {
            Value::Integer(replicas) if replicas >= wanted => SystemReply::Done,
            Value::Integer(replicas) => SystemReply::Unknown(format!(
                "only {replicas} replicas have the write after {WAIT_TIMEOUT_MS} ms, and `{system}.wait` is {wanted}"
            )),
            Value::Error(error) if error.starts_with(UNKNOWN_COMMAND) || code_of(error) == b"NOPERM" => {
                SystemReply::Failed(format!("it answered {}; allow WAIT, or set `{system}.wait` to 0", quote(error)))
            }
            _ => SystemReply::Unknown(format!("it answered WAIT with {}", quote(raw))),
        }
    }

    fn reply_to_error(&mut self, error: &[u8]) -> SystemReply {
        let answered = format!("it answered {}", quote(error));
        match code_of(error) {
            code @ (b"MOVED" | b"ASK") => {
                let node = error.rsplit(|&byte| byte == b' ').next().unwrap_or_default();
                SystemReply::Redirected { node: String::from_utf8_lossy(node).into(), is_for_good: code == b"MOVED" }
            }
            b"READONLY" | b"MASTERDOWN" | b"REDIRECT" => {
                if self.has_one_address {
                    self.stage = Stage::Closing;
                }
                SystemReply::Refused(answered)
            }
            b"LOADING" | b"NOREPLICAS" | b"CLUSTERDOWN" | b"TRYAGAIN" | b"OOM" | b"MISCONF" | b"BUSY" => {
                SystemReply::Refused(answered)
            }
            b"NOPERM" | b"NOAUTH" => SystemReply::Failed(format!(
                "{answered}; `{}.user` needs INFO, and GET, SET and DEL on ~quorumbench-*",
                self.system
            )),
            _ if error.starts_with(UNKNOWN_COMMAND) => SystemReply::Failed(answered),
            _ => SystemReply::Unknown(answered),
        }
    }
}

impl SystemSession for Session {
    fn request(&mut self, id: u64, request: SystemRequest<'_>, buffers: &mut SessionBuffers) {
        let output = &mut buffers.output;
        let expected = match request {
            _ if !self.is_ready() => return buffers.replies.push((id, SystemReply::Refused(NOT_LOGGED_IN.into()))),
            SystemRequest::Put(key, value) => {
                self.send_keyed(output, b"*3\r\n$3\r\nSET\r\n", key, Some(value));
                self.needs_wait = self.replicas > 0;
                Expected::Set(id)
            }
            SystemRequest::Get(key) | SystemRequest::StaleGet(key) => {
                self.send_keyed(output, b"*2\r\n$3\r\nGET\r\n", key, None);
                Expected::Get(id)
            }
            SystemRequest::Delete(key) => {
                self.send_keyed(output, b"*2\r\n$3\r\nDEL\r\n", key, None);
                Expected::Del(id)
            }
            SystemRequest::Status => return self.send(output, &["INFO"], Expected::Info(id)),
            _ => return buffers.replies.push((id, SystemReply::Failed(format!("RESP has no request {request:?}")))),
        };
        self.expected.push_back(expected);
    }

    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        let SessionBuffers { input, output, replies, .. } = buffers;
        if self.stage == Stage::New {
            self.stage = Stage::LoggingIn;
            self.send(output, &["INFO", "server"], Expected::Probe);
        }
        // WAIT covers all earlier writes of its connection, and blocks the later ones. So a burst of writes gets one.
        if std::mem::take(&mut self.needs_wait) {
            output.extend_from_slice(&self.wait_command);
            self.expected.push_back(Expected::Wait);
        }
        let mut rest = &input[..];
        while !rest.is_empty() {
            match Value::parse(rest) {
                Ok((value, after)) => {
                    self.on_reply(value, &rest[..rest.len() - after.len()], output, replies)?;
                    rest = after;
                }
                Err(Unparsed::Incomplete) if rest.len() <= self.max_reply_bytes => break,
                Err(Unparsed::Incomplete) => {
                    return Err(malformed("a reply that is over 1 MiB longer than any value", rest));
                }
                Err(Unparsed::Invalid) => return Err(malformed("bytes that are not RESP", rest)),
            }
        }
        input.advance(input.len() - rest.len());
        Ok(())
    }

    fn is_ready(&self) -> bool {
        self.stage == Stage::Ready
    }
}

pub(super) fn accepts(point: &Point) -> Result<(), SettingError> {
    for name in [WAIT, DATABASE] {
        point
            .settings
            .count(name)
            .map_err(|_| SettingError::new(name, "must be a whole number; change its default"))?;
    }
    Ok(())
}

pub(super) fn sentinel_password() -> Option<String> {
    password_in(SENTINEL_PASSWORD)
}

/// Returns the first word of an error.
fn code_of(error: &[u8]) -> &[u8] {
    error.split(|&byte| byte == b' ').next().unwrap_or_default()
}

pub(super) const SETTINGS: [OwnSetting; 4] = [
    PIPELINE,
    OwnSetting::new(WAIT, SettingForm::Axis, "0", "the replicas that must have a write, by the command WAIT"),
    OwnSetting::new(DATABASE, SettingForm::Axis, "0", "the number of the database"),
    OwnSetting::new(
        MASTER_NAME,
        SettingForm::Single,
        "\"auto\"",
        "the name by which Sentinels know the primary, if they are the only endpoints; auto if they monitor one",
    ),
];
const WAIT: &str = "wait";
const DATABASE: &str = "database";
const MASTER_NAME: &str = "master_name";
/// The timeout of `WAIT` is shorter than that of a trial, so that the trial can tell how many replicas have answered.
const WAIT_TIMEOUT_MS: &str = "4000";
const UNKNOWN_COMMAND: &[u8] = b"ERR unknown command";

#[cfg(test)]
mod tests {
    use super::super::testing::Peer;
    use super::*;

    const PUT: SystemRequest<'_> = SystemRequest::Put("/q/1", b"\x01\0\0\0\0\0\0\xffZZZZZZZZZZ");

    fn ready(settings: &str) -> Peer {
        let mut peer = Peer::new("resp", settings);
        peer.answer(b"$0\r\n\r\n").expect("a valid reply");
        peer
    }

    #[test]
    fn the_password_goes_only_to_a_server_that_has_asked_for_it() {
        let mut peer = Peer::new("resp", "");
        assert!(!peer.sent().contains("AUTH"));
        peer.answer(b"-NOAUTH Authentication required.\r\n").expect("a valid reply");
        assert_eq!(peer.sent(), "*2\r\n$4\r\nAUTH\r\n$6\r\nSECRET\r\n");
        let error = peer.answer(b"-WRONGPASS invalid\r\n").expect_err("a wrong password");
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
        assert!(!ready("").sent().contains("AUTH"));
    }

    #[test]
    fn a_burst_of_writes_gets_one_wait_which_decides_them_all() {
        for (replicas, is_done) in [(":1", true), (":0", false), ("-UNBLOCKED demoted", false)] {
            let mut peer = ready("settings.wait = 1");
            peer.request(&[PUT, PUT]);
            assert_eq!(peer.sent().matches("WAIT").count(), 1);
            assert_eq!(peer.answer(b"+OK\r\n+OK\r\n").expect("valid replies"), []);
            let replies = peer.answer(format!("{replicas}\r\n").as_bytes()).expect("a valid reply");
            let is_right = |reply: &SystemReply| {
                if is_done { *reply == SystemReply::Done } else { matches!(reply, SystemReply::Unknown(_)) }
            };
            assert!(replies.len() == 2 && replies.iter().all(is_right), "{replies:?}");
        }
    }

    #[test]
    fn an_error_says_whether_the_write_may_have_had_an_effect() {
        let mut peer = ready("");
        peer.request(&[PUT; 4]);
        let replies = peer.answer(b"-NOREPLICAS few\r\n-ERR odd\r\n-NOPERM no\r\n-ASK 7 ::1:9\r\n").expect("valid");
        let [SystemReply::Refused(_), SystemReply::Unknown(_), SystemReply::Failed(_), redirect] = &replies[..] else {
            panic!("{replies:?}")
        };
        assert_eq!(*redirect, SystemReply::Redirected { node: "::1:9".into(), is_for_good: false });
    }

    #[test]
    fn a_reply_of_the_wrong_type_is_no_acknowledgement() {
        for input in [&b":1\r\n"[..], b"+QUEUED\r\n", b"+OK\r\n+OK\r\n"] {
            let mut peer = ready("");
            peer.request(&[PUT]);
            assert!(peer.answer(input).is_err(), "{input:?}");
        }
    }
}
