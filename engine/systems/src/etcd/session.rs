//! A client's connection to etcd: requests as calls of gRPC, and the meaning of their errors.

use std::io::{self, ErrorKind};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Uri};
use prost::Message;

use super::grpc::{GrpcAnswer, GrpcClient, GrpcStatus, Replies, UNIMPLEMENTED};
use super::messages::{
    AuthenticateRequest, AuthenticateResponse, Compare, MoveLeaderRequest, PutOp, PutRequest, PutResponse, RangeOp,
    RangeRequest, RangeResponse, StatusResponse, TARGET_MOD, TxnRequest, TxnResponse, WatchCreateRequest, WatchRequest,
    WatchResponse,
};
use crate::adapter::{Keepalive, MemberStatus, SessionBuffers, SystemReply, SystemRequest, SystemSession};

#[expect(clippy::struct_excessive_bools, reason = "the member tells each of these by itself")]
pub(super) struct EtcdSession {
    grpc: GrpcClient<(u64, EtcdMethod)>,
    /// The address of each method, in their order.
    methods: [Uri; 9],
    /// The start of the keys of all runs.
    prefix: String,
    login: Option<AuthenticateRequest>,
    token: Option<HeaderValue>,
    is_logging_in: bool,
    /// Set once the member has refused a request as a learner, and once it has denied its status to this user.
    is_learner: bool,
    is_denied: bool,
    /// Set once the member has sent anything. A member that is still starting accepts connections, and stays silent.
    is_heard: bool,
    /// True to let requests wait at a member without a leader, as etcd's client does by default.
    pub(super) waits_for_leader: bool,
    pub(super) keepalive: Option<Keepalive>,
    /// The length of the present silence when it caused a ping.
    pinged_after: Option<Duration>,
    answers: Vec<((u64, EtcdMethod), GrpcAnswer)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EtcdMethod {
    Put,
    Range,
    Txn,
    DeleteRange,
    Status,
    MoveLeader,
    Authenticate,
    Watch,
    /// A read whose header stands in for the status.
    StatusByRange,
}

impl EtcdSession {
    /// Creates a session with the member at `origin`, for keys below `root`.
    pub(super) fn new(origin: &str, root: &str, login: Option<AuthenticateRequest>) -> Self {
        let methods = [
            "KV/Put",
            "KV/Range",
            "KV/Txn",
            "KV/DeleteRange",
            "Maintenance/Status",
            "Maintenance/MoveLeader",
            "Auth/Authenticate",
            "Watch/Watch",
            "KV/Range",
        ];
        let uri = |origin: &str, method| Uri::try_from(format!("{origin}/etcdserverpb.{method}"));
        let mut session = Self {
            grpc: GrpcClient::new(),
            // An address with a zone is no valid host.
            methods: methods
                .map(|method| uri(origin, method).or_else(|_| uri("http://etcd", method)).expect("a valid URI")),
            prefix: format!("{root}/"),
            login,
            token: None,
            is_logging_in: false,
            is_learner: false,
            is_denied: false,
            is_heard: false,
            waits_for_leader: false,
            keepalive: None,
            pinged_after: None,
            answers: Vec::new(),
        };
        session.log_in();
        session
    }

    fn log_in(&mut self) {
        if let Some(login) = self.login.as_ref().filter(|_| !self.is_logging_in) {
            let method = EtcdMethod::Authenticate;
            self.grpc.call((0, method), (&self.methods[method as usize], Replies::One), std::iter::empty(), login);
            self.is_logging_in = true;
        }
    }

    /// Begins a call. If it `needs_leader`, a member without one refuses it at once, and not after a time-out.
    fn call(&mut self, id: u64, method: EtcdMethod, needs_leader: bool, message: &impl Message) {
        let token = self.token.clone().map(|token| (HeaderName::from_static("token"), token));
        let leader = (needs_leader && !self.waits_for_leader)
            .then(|| (HeaderName::from_static("hasleader"), HeaderValue::from_static("true")));
        let replies = if method == EtcdMethod::Watch { Replies::Stream } else { Replies::One };
        self.grpc.call(
            (id, method),
            (&self.methods[method as usize], replies),
            token.into_iter().chain(leader),
            message,
        );
    }

    /// Asks for the status. The read that replaces it is linearizable, because a proxy answers others from its cache.
    fn ask_status(&mut self, id: u64) {
        if self.is_denied {
            let read = RangeRequest { key: self.prefix.clone(), ..RangeRequest::default() };
            self.call(id, EtcdMethod::StatusByRange, true, &read);
        } else {
            self.call(id, EtcdMethod::Status, false, &());
        }
    }

    /// Returns the reply to a call that failed; `None` if another call takes its place.
    fn on_error(&mut self, id: u64, method: EtcdMethod, status: GrpcStatus) -> Option<SystemReply> {
        let says = |text: &str| status.message.contains(text);
        let is_status = matches!(method, EtcdMethod::Status | EtcdMethod::StatusByRange);
        match () {
            () if is_status && (self.is_learner || says(OF_LEARNER)) => {
                Some(SystemReply::Status(MemberStatus { is_learner: true, ..MemberStatus::default() }))
            }
            () if self.login.is_some() && EXPIRED.into_iter().any(says) => {
                self.log_in();
                Some(SystemReply::LoginExpired)
            }
            () if method == EtcdMethod::Status && says(DENIED) => {
                self.is_denied = true;
                self.ask_status(id);
                None
            }
            () => Some(reply_to_error(status, &self.prefix)),
        }
    }

    /// Appends the replies for a message of a watch.
    fn on_watch(&mut self, id: u64, watch: WatchResponse, replies: &mut Vec<(u64, SystemReply)>) {
        let changes = watch.events.into_iter().map(|event| event.kv);
        replies.extend(
            changes.map(|kv| (id, SystemReply::Changed(String::from_utf8_lossy(&kv.key).into(), kv.mod_revision))),
        );
        let reply = match () {
            () if watch.compact_revision > 0 => Some(SystemReply::Compacted),
            () if watch.canceled => {
                self.on_error(id, EtcdMethod::Watch, GrpcStatus { code: 0, message: watch.cancel_reason })
            }
            () => watch.created.then_some(SystemReply::Watching(watch.header.revision)),
        };
        replies.extend(reply.map(|reply| (id, reply)));
    }

    fn on_login(&mut self, answer: GrpcAnswer) -> io::Result<()> {
        self.is_logging_in = false;
        match answer {
            Ok(message) => {
                let token = AuthenticateResponse::decode(message).map_err(io::Error::other)?.token;
                self.token = Some(token.try_into().map_err(io::Error::other)?);
                Ok(())
            }
            Err(status) if status.message.contains("authentication is not enabled") => Ok(()),
            Err(status) if status.message.contains(OF_LEARNER) => {
                self.is_learner = true;
                Ok(())
            }
            Err(status) => Err(match reply_to_error(status, &self.prefix) {
                SystemReply::Failed(why) => io::Error::new(ErrorKind::PermissionDenied, why),
                other => io::Error::other(format!("authentication failed: {other:?}")),
            }),
        }
    }
}

impl SystemSession for EtcdSession {
    fn request(&mut self, id: u64, request: SystemRequest<'_>, buffers: &mut SessionBuffers) {
        let range = |key: &str, serializable| RangeRequest { key: key.into(), range_end: Vec::new(), serializable };
        match request {
            SystemRequest::Put(key, value) => {
                self.call(id, EtcdMethod::Put, true, &PutRequest { key: key.into(), value: value.into() });
            }
            SystemRequest::Swap(key, value, mod_revision) => {
                let transaction = TxnRequest {
                    compare: Compare { target: TARGET_MOD, key: key.into(), mod_revision },
                    success: PutOp { request_put: PutRequest { key: key.into(), value: value.into() } },
                    failure: RangeOp { request_range: range(key, false) },
                };
                self.call(id, EtcdMethod::Txn, true, &transaction);
            }
            SystemRequest::Get(key) => self.call(id, EtcdMethod::Range, true, &range(key, false)),
            SystemRequest::StaleGet(key) => self.call(id, EtcdMethod::Range, false, &range(key, true)),
            SystemRequest::Status => self.ask_status(id),
            SystemRequest::DeleteAll(prefix) => {
                self.call(
                    id,
                    EtcdMethod::DeleteRange,
                    true,
                    &RangeRequest { range_end: end_of(prefix), ..range(prefix, false) },
                );
            }
            SystemRequest::Watch(prefix, start_revision) => {
                // Kubernetes asks for the former value too.
                let create_request = WatchCreateRequest {
                    key: prefix.into(),
                    range_end: end_of(prefix),
                    start_revision,
                    prev_kv: true,
                    fragment: true,
                };
                self.call(id, EtcdMethod::Watch, true, &WatchRequest { create_request });
            }
            SystemRequest::HandOver(target_id) => {
                self.call(id, EtcdMethod::MoveLeader, true, &MoveLeaderRequest { target_id });
            }
            SystemRequest::Create(_) | SystemRequest::Insert(..) | SystemRequest::Delete(_) => {
                buffers.replies.push((id, SystemReply::Failed(format!("etcd does not support {request:?}"))));
            }
        }
    }

    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        let has_input = !buffers.input.is_empty();
        if has_input {
            self.pinged_after = None;
        }
        let mut answers = std::mem::take(&mut self.answers);
        let mut result = self.grpc.exchange(buffers, &mut answers);
        self.is_heard |= has_input && result.is_ok();
        let has_errors = answers.iter().any(|(_, answer)| answer.is_err());
        for ((id, method), answer) in answers.drain(..) {
            match answer {
                answer if method == EtcdMethod::Authenticate => result = result.and(self.on_login(answer)),
                Ok(message) if method == EtcdMethod::Watch => match WatchResponse::decode(message) {
                    Ok(watch) => self.on_watch(id, watch, &mut buffers.replies),
                    Err(error) => buffers.replies.push((id, SystemReply::Failed(error.to_string()))),
                },
                Ok(message) => {
                    let reply =
                        reply_to(method, message).unwrap_or_else(|error| SystemReply::Failed(error.to_string()));
                    buffers.replies.push((id, reply));
                }
                Err(status) => buffers.replies.extend(self.on_error(id, method, status).map(|reply| (id, reply))),
            }
        }
        self.answers = answers;
        // An error may have begun a login, or a read.
        if result.is_ok() && has_errors { self.exchange(buffers) } else { result }
    }

    fn is_ready(&self) -> bool {
        self.is_heard && !self.is_logging_in
    }

    fn max_open(&self) -> Option<usize> {
        Some(self.grpc.max_streams())
    }

    fn gives_up_after(&mut self, silence: Duration) -> bool {
        let Some(keepalive) = self.keepalive else { return false };
        if self.pinged_after.is_none() && silence >= keepalive.time {
            self.grpc.ping();
            self.pinged_after = Some(silence);
        }
        self.pinged_after.is_some_and(|pinged_after| silence >= pinged_after + keepalive.timeout)
    }
}

/// Returns the first key after all that begin with a prefix.
fn end_of(prefix: &str) -> Vec<u8> {
    let mut end = prefix.as_bytes().to_vec();
    *end.last_mut().expect("a prefix ends with a slash") += 1;
    end
}

fn reply_to(method: EtcdMethod, message: Bytes) -> Result<SystemReply, prost::DecodeError> {
    let found =
        |mut range: RangeResponse| range.kvs.pop().map_or((None, 0), |pair| (Some(pair.value), pair.mod_revision));
    Ok(match method {
        EtcdMethod::Put => SystemReply::DoneAt(PutResponse::decode(message)?.header.revision),
        EtcdMethod::Range => {
            let (value, version) = found(RangeResponse::decode(message)?);
            SystemReply::ValueAt(value, version)
        }
        EtcdMethod::Txn => {
            let TxnResponse { header, succeeded, response } = TxnResponse::decode(message)?;
            let (value, version) = found(response.response_range);
            if succeeded { SystemReply::DoneAt(header.revision) } else { SystemReply::Conflict(value, version) }
        }
        EtcdMethod::Status => {
            let status = StatusResponse::decode(message)?;
            SystemReply::Status(MemberStatus {
                serves: status.leader != 0 && !status.is_learner,
                leads: status.leader != 0 && status.leader == status.header.member_id,
                term: status.raft_term,
                applied: status.raft_applied_index,
                version: status.version,
                id: status.header.member_id,
                leader_id: status.leader,
                cluster_id: status.header.cluster_id,
                is_learner: status.is_learner,
                database_bytes: Some(status.db_size),
                used_bytes: (status.db_size_in_use > 0).then_some(status.db_size_in_use),
                quota_bytes: (status.db_size_quota != 0).then_some(status.db_size_quota.cast_unsigned()),
                ..MemberStatus::default()
            })
        }
        EtcdMethod::StatusByRange => {
            let header = RangeResponse::decode(message)?.header;
            let (id, cluster_id, term) = (header.member_id, header.cluster_id, header.raft_term);
            SystemReply::Status(MemberStatus {
                serves: true,
                term,
                id,
                cluster_id,
                is_denied: true,
                ..MemberStatus::default()
            })
        }
        _ => SystemReply::Done,
    })
}

/// Sorts an error by its text, because the codes do not tell whether a write was applied.
fn reply_to_error(GrpcStatus { code, message }: GrpcStatus, prefix: &str) -> SystemReply {
    if message.contains(DENIED) {
        SystemReply::Failed(format!(
            "{message}; `etcd.user` must name a user with the permission readwrite on the prefix {prefix}"
        ))
    } else if let Some((_, remedy)) = LASTING.iter().find(|(text, _)| message.contains(text)) {
        SystemReply::Failed(format!("{message}; {remedy}"))
    } else if code == UNIMPLEMENTED {
        SystemReply::Failed(format!("{message}; use a client port of etcd"))
    } else if ["etcdserver: no leader", "too many requests", OF_LEARNER].iter().any(|text| message.contains(text)) {
        SystemReply::Refused(message)
    } else {
        SystemReply::Unknown(message)
    }
}

/// Errors that no repetition cures, each with its remedy.
const LASTING: [(&str, &str); 5] = [
    (
        "authentication failed",
        "correct `etcd.user` and the password in QUORUMBENCH_PASSWORD, or the credentials in the variables of etcdctl",
    ),
    ("user name is empty", "set `etcd.user`, and its password in the variable QUORUMBENCH_PASSWORD"),
    ("database space exceeded", "compact and defragment the database, and disarm the alarm"),
    ("request is too large", "lower `load.payload`, or raise the members' --max-request-bytes"),
    ("larger than max", "lower `load.payload`, or raise the members' --max-request-bytes"),
];

const DENIED: &str = "permission denied";
const OF_LEARNER: &str = "not supported for learner";

/// Errors of a token that a new login replaces.
const EXPIRED: [&str; 2] = ["invalid auth token", "revision of auth store is old"];

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    #[test]
    fn only_an_error_before_the_proposal_counts_as_a_refusal() {
        let reply =
            |message: &str| reply_to_error(GrpcStatus { code: 2, message: format!("etcdserver: {message}") }, "/");
        assert!(["no leader", "too many requests"].iter().all(|text| matches!(reply(text), SystemReply::Refused(_))));
        assert!(
            ["request timed out", "leader changed"].iter().all(|text| matches!(reply(text), SystemReply::Unknown(_)))
        );
        assert!(matches!(reply("mvcc: database space exceeded"), SystemReply::Failed(_)));
    }

    /// Returns a frame of HTTP/2 for the whole connection.
    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        [&[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, 0], payload].concat()
    }

    /// Returns a session that has got the server's settings, and has no output left.
    fn connected() -> (EtcdSession, SessionBuffers) {
        let (mut session, mut buffers) = (EtcdSession::new("http://a:1", "/a", None), SessionBuffers::default());
        buffers.input.extend(frame(4, 0, &[]));
        session.exchange(&mut buffers).expect("valid settings");
        buffers.output.clear();
        (session, buffers)
    }

    #[test]
    fn a_member_is_left_only_if_it_ignores_a_ping() {
        const PING: u8 = 6;
        let seconds = Duration::from_secs;
        let (mut session, mut buffers) = connected();
        assert!(!session.gives_up_after(Duration::MAX), "it has no keepalive");
        session.keepalive = Some(Keepalive { time: seconds(10), timeout: seconds(6) });
        for responds in [true, true, false] {
            assert!(!session.gives_up_after(seconds(9)) && !session.gives_up_after(seconds(10)));
            session.exchange(&mut buffers).expect("no input is no error");
            let ping = buffers.output.split();
            assert_eq!(ping[..], frame(PING, 0, &ping[9..]));
            assert!(!session.gives_up_after(seconds(15)));
            if responds {
                buffers.input.extend(frame(PING, 1, &ping[9..]));
                session.exchange(&mut buffers).expect("a valid response");
            }
        }
        assert!(session.gives_up_after(seconds(16)));
    }

    #[test]
    fn a_graceful_stop_is_no_error_of_the_protocol() {
        const GOAWAY: u8 = 7;
        for (code, kind) in [(0, ErrorKind::UnexpectedEof), (1, ErrorKind::InvalidData)] {
            let (mut session, mut buffers) = connected();
            buffers.input.extend(frame(GOAWAY, 0, &[0, 0, 0, 0, 0, 0, 0, code]));
            assert_eq!(session.exchange(&mut buffers).map_err(|error| error.kind()), Err(kind));
        }
    }

    #[test]
    fn random_frames_acknowledge_no_write() {
        let mut prng = Prng::new(1);
        for _ in 0..2000 {
            let (mut session, mut buffers) = (EtcdSession::new("http://a:1", "/a", None), SessionBuffers::default());
            session.request(1, SystemRequest::Put("/a", b"b"), &mut buffers);
            session.exchange(&mut buffers).expect("no input is no error");
            // The server's settings, and a frame of the first stream.
            let len = prng.below(12) as u8;
            buffers.input.extend([
                0,
                0,
                0,
                4,
                0,
                0,
                0,
                0,
                0,
                0,
                0,
                len,
                prng.below(10) as u8,
                prng.below(8) as u8,
                0,
                0,
                0,
                1,
            ]);
            buffers.input.extend((0..len).map(|_| prng.below(256) as u8));
            let _ = session.exchange(&mut buffers);
            assert!(buffers.replies.iter().all(|(_, reply)| reply.clone().split().0 != SystemReply::Done));
        }
    }
}
