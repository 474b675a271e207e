//! Turns the replies of members into frames for the client, and into operations of the history.

use std::io;

use bytes::Bytes;
use quorumbench_harness::cluster::reports::system::RecordedOperation;
use quorumbench_node::load::kv::Status;
use quorumbench_node::load::probe::PING;
use quorumbench_node::load::request::Request;
use quorumbench_protocols::{Frame, Head, NodeId, Payload, Slot};

use super::super::service::Service;
use super::{BALANCER, Gateway, OpenRequest, RequestPurpose};
use crate::adapter::SystemReply;
use crate::adapter::connection::MemberConnection;

impl Gateway {
    pub(super) fn on_reply(&mut self, index: usize, id: u64, reply: &mut SystemReply) -> io::Result<()> {
        let Some(request) = self.links[index].open.remove(&id) else { return Ok(()) };
        let version = reply.take_version();
        // Only an earlier copy of an insert can have created its key.
        let reply = if matches!(reply, SystemReply::Exists) { &SystemReply::Done } else { &*reply };
        let passing = match reply {
            // The remedy after the quoted response is for an error that was there from the start.
            SystemReply::Failed(why) if self.may_pass() => {
                Some(SystemReply::Unknown(why.rfind("`; ").map_or(&why[..], |end| &why[..=end]).into()))
            }
            _ => None,
        };
        let reply = passing.as_ref().unwrap_or(reply);
        let has_failed = reply.error().is_some() || matches!(reply, SystemReply::Failed(_));
        let elections = self.end_request(index, &request, !has_failed);
        match (request.purpose, reply) {
            (_, SystemReply::Failed(why)) => return Err(io::Error::other(why.clone())),
            (RequestPurpose::Batch(..), _) if has_failed => self.on_error(index, &request, elections, reply),
            (RequestPurpose::Batch(sequence, _), _) if request.then.is_none() => {
                self.answer(index, sequence, reply, version);
                self.on_success(sequence, &request, reply);
                // A follower may serve reads, and refuse writes.
                if matches!(reply, SystemReply::Done) || self.service.point.read_share() >= 1.0 {
                    self.links[index].failing_since = None;
                }
            }
            (RequestPurpose::Ping, SystemReply::Value(_) | SystemReply::Status(_)) => {
                self.tell(Head { kind: PING, from: self.sender(index), ..Head::default() });
            }
            _ => {}
        }
        if matches!(reply, SystemReply::Done | SystemReply::Unknown(_) | SystemReply::Retry(_)) {
            self.note_effect(&request);
        }
        if matches!(reply, SystemReply::Done) && self.must_create(request.key) {
            self.inserted.insert(request.key);
        }
        let Some(&operation) = request.operation.as_deref() else { return Ok(()) };
        let answered = RecordedOperation { answered_ns: Some(self.now.0), version, ..operation };
        match reply {
            SystemReply::Done => {
                self.record(answered);
                self.witness_write(answered)?;
            }
            SystemReply::Value(value) | SystemReply::Conflict(value, _) if self.history.is_some() => {
                self.record(self.service.read_of(value.as_ref(), answered));
                self.witness_read(index, request)?;
            }
            SystemReply::Unknown(_) | SystemReply::Retry(_) if operation.is_write => self.record(operation),
            _ => {}
        }
        Ok(())
    }

    /// Returns whether an error that would end the run may be one of a member that is restarting. The run's first requests have shown
    /// that the description and the credentials are right. The built-in systems tell such errors from others themselves.
    pub(super) fn may_pass(&self) -> bool {
        self.service.point.has_own_wire() && self.service.may_have_fault() && self.service.control.window().is_some()
    }

    /// Accounts for a request that will get no reply. The outcome of a write stays unknown.
    pub(super) fn abandon(&mut self, index: usize, request: &OpenRequest) {
        self.end_request(index, request, false);
        self.note_effect(request);
        if let Some(&write) = request.operation.as_deref().filter(|operation| operation.is_write) {
            self.record(write);
        }
        // Behind a balancer the client has no timer, and retries as an application does after an error.
        if let RequestPurpose::Batch(sequence, stream) = request.purpose
            && self.balancer.is_some()
            && self.service.point.load.retries
            && !self.service.control.stopped()
        {
            self.tell(Request::Busy { sequence }.head(BALANCER));
            if !stream.is_read {
                self.meter.record_unknown(sequence, request.sent_at);
            }
        }
    }

    /// Takes back the requests of a link that wait for a connection. The client sends their commands again.
    pub(super) fn withdraw(&mut self, index: usize) {
        for id in self.links[index].connection.as_mut().map(MemberConnection::withdraw).unwrap_or_default() {
            let Some(request) = self.links[index].open.remove(&id) else { continue };
            self.service.guard.settle(request.bytes);
            if let RequestPurpose::Batch(sequence, _) = request.purpose {
                self.links[index].batches.remove(&sequence);
                self.tell(Request::Busy { sequence }.head(self.sender(index)));
            }
        }
    }

    /// Returns the sender of a link's frames to the client.
    pub(super) fn sender(&self, index: usize) -> NodeId {
        if self.balancer.is_some() { BALANCER } else { NodeId(self.links[index].member as u32) }
    }

    /// Accounts for a request that is over. Returns the number of elections before its batch was sent.
    fn end_request(&mut self, index: usize, request: &OpenRequest, has_succeeded: bool) -> Option<u64> {
        self.service.guard.settle(request.bytes);
        let RequestPurpose::Batch(sequence, _) = request.purpose else { return None };
        let now = self.now;
        if has_succeeded {
            self.meter.succeed(sequence, now);
        }
        if self.is_measured(request.sent_at) {
            self.meter.record_request(index, now.saturating_since(request.sent_at), has_succeeded);
        }
        self.links[index].batches.remove(&sequence)
    }

    fn answer(&mut self, index: usize, sequence: u64, reply: &SystemReply, version: Option<u64>) {
        let answer = match reply {
            SystemReply::Done | SystemReply::Conflict(..) => {
                Request::Applied { first: sequence, batches: 1, slot: Slot::ZERO }
            }
            SystemReply::Value(_) => Request::Served { sequence, slot: Slot::ZERO },
            _ => return,
        };
        self.frames.push(Frame { head: answer.head(self.sender(index)), body: result(&self.service, reply, version) });
    }

    fn on_success(&mut self, sequence: u64, request: &OpenRequest, reply: &SystemReply) {
        let now = self.now;
        let is_read = matches!(reply, SystemReply::Value(_));
        let took_ns = now.saturating_since(request.sent_at);
        let quickest_ns = &mut self.quickest_ns[usize::from(is_read)];
        *quickest_ns = Some(quickest_ns.map_or(took_ns, |quickest_ns| quickest_ns.min(took_ns)));
        // Members may serve reads without a leader.
        if !is_read || self.quickest_ns[0].is_none() {
            self.succeeded = self.succeeded.max(Some(request.sent_at));
        }
        self.release_retries(sequence, is_read, request.sent_at);
        if let (SystemReply::Done, Some(value), Some(samples)) =
            (reply, request.sampled_value, self.service.samples.get())
        {
            let replicas = || if self.is_measured(now) { self.service.replicas() } else { Vec::new() };
            samples.note_acknowledged(now, request.key, value, self.entry.1, replicas);
        }
        if let SystemReply::Value(Some(value)) = reply
            && !value.is_empty()
            && !self.value_bytes.contains(&value.len())
        {
            self.counts.wrong_reads += u64::from(self.is_measured(request.sent_at));
        }
        if matches!(reply, SystemReply::Value(None))
            && request.key < self.preloaded_keys
            && self.is_measured(request.sent_at)
        {
            // A stale read may reach a member that is still catching up.
            let may_lag = request.is_stale && self.service.may_have_fault();
            self.counts.empty_reads += u64::from(!may_lag);
        }
    }
}

/// Returns a reply as the result of a key-value machine. If the load compares versions, the system's stands for the value.
fn result(service: &Service, reply: &SystemReply, version: Option<u64>) -> Payload {
    const WRITTEN: &[u8] = &[Status::Found as u8, 0, 0, 0, 0];
    if matches!(reply, SystemReply::Done) && !service.point.swaps() {
        return Bytes::from_static(WRITTEN).into();
    }
    // An empty value reads like none in a system whose keys are created first.
    let is_empty_value = service.info.needs_keys && service.point.load.payload == 0;
    let (status, value) = match reply {
        SystemReply::Done => (Status::Found, Bytes::new()),
        SystemReply::Value(None) if !is_empty_value => (Status::Absent, Bytes::new()),
        SystemReply::Value(value) => (Status::Found, value.clone().unwrap_or_default()),
        SystemReply::Conflict(..) => (Status::Conflict, Bytes::new()),
        _ => return Payload::EMPTY,
    };
    let value = if service.point.swaps() { version.unwrap_or(0).to_le_bytes().to_vec().into() } else { value };
    [status.head(value.len()).to_vec().into(), value].into_iter().collect()
}
