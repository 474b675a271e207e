//! Two nodes over `mem`, the second in a thread of its own.

use std::net::TcpListener;
use std::thread::{self, JoinHandle};

use quorumbench_protocols::NodeId;
use quorumbench_transports::uring::Uring;
use quorumbench_transports::{Clock, Mesh, Options, Role};

/// Joins node 1, which dials node 0, in a thread that does `work` with it. Returns node 0 and that thread.
pub(crate) fn join<T: Send + 'static>(
    clock: Clock,
    options: &Options,
    work: impl FnOnce(Uring) -> T + Send + 'static,
) -> (Uring, JoinHandle<T>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    let mesh = |id, listener, dial| {
        let options = options.clone();
        Mesh { run: 1, id: NodeId(id), role: Role::Replica, listener, dial, credentials: None, clock, options }
    };
    let (zero, one) = (mesh(0, Some(listener), Vec::new()), mesh(1, None, vec![(NodeId(0), address)]));
    let other = thread::spawn(move || work(Uring::join(one).expect("joins")));
    (Uring::join(zero).expect("joins"), other)
}
