//! The state that a node's tasks share with its adapter.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_channel::mpsc::{self, UnboundedReceiver, UnboundedSender};
use openraft::storage::IOFlushed;
use openraft::type_config::TypeConfigExt;
use quorumbench_protocols::{NodeId, Outbox, Recipients};

use super::message::{Address, CallId, FIXED_BYTES, REPLY, REQUEST, Reply, Request, Types, encode};
use super::store::Store;
use crate::adapter::Identity;

/// A handle on a node's [`NodeState`].
#[derive(Clone)]
pub(super) struct Shared(Arc<Mutex<NodeState>>);

impl Shared {
    pub(super) fn new(identity: Identity, store: Store) -> Self {
        let last_call = CallId { incarnation: store.journal.last.0, number: 0 };
        let out = Outbox::default();
        let state = NodeState {
            identity,
            store,
            out,
            calls: BTreeMap::new(),
            last_call,
            snapshots_in_transit: 0,
            has_lease: false,
        };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Returns the state. Nobody ever waits here: the lock only makes the tasks `Send`.
    pub(super) fn lock(&self) -> MutexGuard<'_, NodeState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `change` with the store and the outbox.
    pub(super) fn write(&self, change: impl FnOnce(&mut Store, &mut Outbox)) {
        let state = &mut *self.lock();
        change(&mut state.store, &mut state.out);
    }

    /// Waits until all records so far are durable.
    pub(super) async fn sync(&self) {
        let (sender, receiver) = Types::oneshot();
        self.lock().store.when_durable(IOFlushed::signal(sender));
        let _ = receiver.await;
    }
}

pub(super) struct NodeState {
    identity: Identity,
    pub(super) store: Store,
    /// The driver's outbox, while the tasks run.
    pub(super) out: Outbox,
    /// The receivers of replies to this node's calls.
    calls: BTreeMap<(NodeId, CallId), UnboundedSender<(u64, Reply)>>,
    last_call: CallId,
    /// Snapshots that a follower is receiving from this node.
    pub(super) snapshots_in_transit: usize,
    /// Set while this node leads, and a majority answers it.
    pub(super) has_lease: bool,
}

impl NodeState {
    /// Begins a call. Returns the address of its first request, and the replies with the sequences of their requests.
    pub(super) fn call(&mut self, peer: NodeId) -> (Address, UnboundedReceiver<(u64, Reply)>) {
        let (sender, replies) = mpsc::unbounded();
        self.last_call.number += 1;
        self.calls.retain(|_, sender| !sender.is_closed());
        self.calls.insert((peer, self.last_call), sender);
        (Address { peer, call: self.last_call, sequence: 0 }, replies)
    }

    /// Sends a request, and moves the address on to the next one.
    pub(super) fn request(&mut self, address: &mut Address, request: &Request) {
        let head = self.identity.head(REQUEST, address.words());
        self.out.transmit(Recipients::One(address.peer), head, encode(request, request.capacity()).into());
        address.sequence += 1;
    }

    pub(super) fn reply(&mut self, address: Address, reply: &Reply) {
        let head = self.identity.head(REPLY, address.words());
        self.out.transmit(Recipients::One(address.peer), head, encode(reply, FIXED_BYTES).into());
    }

    /// Passes a reply to its caller, unless that has given up.
    pub(super) fn on_reply(&mut self, address: Address, reply: Reply) {
        if let Some(sender) = self.calls.get(&(address.peer, address.call)) {
            let _ = sender.unbounded_send((address.sequence, reply));
        }
    }
}
