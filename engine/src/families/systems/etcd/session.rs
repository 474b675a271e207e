//! A client's connection to etcd: requests as calls of gRPC, and the meaning of their errors.

use std::io::{self, ErrorKind};

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Uri};
use prost::Message;

use super::grpc::{GrpcAnswer, GrpcClient, GrpcStatus, UNIMPLEMENTED};
use super::messages::{
    AuthenticateRequest, AuthenticateResponse, Compare, MoveLeaderRequest, PutOp, PutRequest, PutResponse, RangeOp,
    RangeRequest, RangeResponse, StatusResponse, TARGET_MOD, TxnRequest, TxnResponse,
};
use crate::systems::{MemberStatus, SessionBuffers, SystemReply, SystemRequest, SystemSession};

pub(super) struct EtcdSession {
    grpc: GrpcClient<(u64, EtcdMethod)>,
    /// The address of each method, in their order.
    methods: [Uri; 7],
    login: Option<AuthenticateRequest>,
    token: Option<HeaderValue>,
    is_logging_in: bool,
    /// Set once the member has sent anything. A member that is still starting accepts connections, and stays silent.
    is_heard: bool,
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
}

impl EtcdSession {
    pub(super) fn new(login: Option<AuthenticateRequest>) -> Self {
        let methods = [
            "http://etcd/etcdserverpb.KV/Put",
            "http://etcd/etcdserverpb.KV/Range",
            "http://etcd/etcdserverpb.KV/Txn",
            "http://etcd/etcdserverpb.KV/DeleteRange",
            "http://etcd/etcdserverpb.Maintenance/Status",
            "http://etcd/etcdserverpb.Maintenance/MoveLeader",
            "http://etcd/etcdserverpb.Auth/Authenticate",
        ];
        let (grpc, methods) = (GrpcClient::new(), methods.map(Uri::from_static));
        let mut session =
            Self { grpc, methods, login, token: None, is_logging_in: false, is_heard: false, answers: Vec::new() };
        session.log_in();
        session
    }

    fn log_in(&mut self) {
        if let Some(login) = self.login.as_ref().filter(|_| !self.is_logging_in) {
            let method = EtcdMethod::Authenticate;
            self.grpc.call((0, method), &self.methods[method as usize], std::iter::empty(), login);
            self.is_logging_in = true;
        }
    }

    /// Begins a call. If it `needs_leader`, a member without one refuses it at once, and not after a time-out.
    fn call(&mut self, id: u64, method: EtcdMethod, needs_leader: bool, message: &impl Message) {
        let token = self.token.clone().map(|token| (HeaderName::from_static("token"), token));
        let leader = needs_leader.then(|| (HeaderName::from_static("hasleader"), HeaderValue::from_static("true")));
        self.grpc.call((id, method), &self.methods[method as usize], token.into_iter().chain(leader), message);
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
            Err(status) => Err(match reply_to_error(status) {
                SystemReply::Failed(why) => io::Error::new(ErrorKind::PermissionDenied, why),
                other => io::Error::other(format!("the login failed: {other:?}")),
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
            SystemRequest::Status => self.call(id, EtcdMethod::Status, false, &()),
            SystemRequest::DeleteAll(prefix) => {
                let mut range_end = prefix.as_bytes().to_vec();
                *range_end.last_mut().expect("a prefix ends with a slash") += 1;
                self.call(id, EtcdMethod::DeleteRange, true, &RangeRequest { range_end, ..range(prefix, false) });
            }
            SystemRequest::HandOver(target_id) => {
                self.call(id, EtcdMethod::MoveLeader, true, &MoveLeaderRequest { target_id });
            }
            SystemRequest::Create(_) | SystemRequest::Insert(..) | SystemRequest::Delete(_) => {
                buffers.replies.push((id, SystemReply::Failed(format!("etcd takes no {request:?}"))));
            }
        }
    }

    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        let has_input = !buffers.input.is_empty();
        let mut answers = std::mem::take(&mut self.answers);
        let mut result = self.grpc.exchange(buffers, &mut answers);
        self.is_heard |= has_input && result.is_ok();
        for ((id, method), answer) in answers.drain(..) {
            match answer {
                answer if method == EtcdMethod::Authenticate => result = result.and(self.on_login(answer)),
                Ok(message) => {
                    let reply =
                        reply_to(method, message).unwrap_or_else(|error| SystemReply::Failed(error.to_string()));
                    buffers.replies.push((id, reply));
                }
                Err(GrpcStatus { message, .. })
                    if self.login.is_some() && EXPIRED.iter().any(|text| message.contains(text)) =>
                {
                    self.log_in();
                    buffers.replies.push((id, SystemReply::Refused(message)));
                }
                Err(status) => buffers.replies.push((id, reply_to_error(status))),
            }
        }
        self.answers = answers;
        result
    }

    fn is_ready(&self) -> bool {
        self.is_heard && (self.token.is_some() || !self.is_logging_in)
    }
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
                serves: status.leader != 0,
                leads: status.leader != 0 && status.leader == status.header.member_id,
                term: status.raft_term,
                applied: status.raft_applied_index,
                version: status.version,
                id: status.header.member_id,
                cluster_id: status.header.cluster_id,
                database_bytes: Some(status.db_size),
                quota_bytes: (status.db_size_quota != 0).then_some(status.db_size_quota.cast_unsigned()),
            })
        }
        _ => SystemReply::Done,
    })
}

/// Sorts an error by its text, because the codes do not tell whether a write was applied.
fn reply_to_error(GrpcStatus { code, message }: GrpcStatus) -> SystemReply {
    if let Some((_, remedy)) = LASTING.iter().find(|(text, _)| message.contains(text)) {
        SystemReply::Failed(format!("{message}; {remedy}"))
    } else if code == UNIMPLEMENTED {
        SystemReply::Failed(format!("{message}; name a port for clients of etcd"))
    } else if ["etcdserver: no leader", "too many requests"].iter().any(|text| message.contains(text)) {
        SystemReply::Refused(message)
    } else {
        SystemReply::Unknown(message)
    }
}

/// Errors that no repetition cures, each with its remedy.
const LASTING: [(&str, &str); 7] = [
    ("authentication failed", "correct `etcd.user`, or the password in the variable QUORUMBENCH_PASSWORD"),
    ("user name is empty", "set `etcd.user`, and its password in the variable QUORUMBENCH_PASSWORD"),
    ("permission denied", "`etcd.user` must name a user with the permission readwrite on the prefix /quorumbench/"),
    ("database space exceeded", "compact and defragment the database, disarm the alarm, and set `etcd.quota`"),
    ("request is too large", "lower `load.payload`"),
    ("larger than max", "lower `load.payload`"),
    ("not supported for learner", "leave learners out of `etcd.endpoints`"),
];

/// Errors of a token that a new login replaces.
const EXPIRED: [&str; 2] = ["invalid auth token", "revision of auth store is old"];

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    #[test]
    fn only_an_error_before_the_proposal_counts_as_a_refusal() {
        let reply = |message: &str| reply_to_error(GrpcStatus { code: 2, message: format!("etcdserver: {message}") });
        assert!(["no leader", "too many requests"].iter().all(|text| matches!(reply(text), SystemReply::Refused(_))));
        assert!(
            ["request timed out", "leader changed"].iter().all(|text| matches!(reply(text), SystemReply::Unknown(_)))
        );
        assert!(matches!(reply("mvcc: database space exceeded"), SystemReply::Failed(_)));
    }

    #[test]
    fn random_frames_acknowledge_no_write() {
        let mut prng = Prng::new(1);
        for _ in 0..2000 {
            let (mut session, mut buffers) = (EtcdSession::new(None), SessionBuffers::default());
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
