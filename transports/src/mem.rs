//! Rings between the threads of one process: the ceiling of every other transport.
//!
//! Frames are moved between threads without encoding or copying their payload. Those of one `send` to one peer move
//! together, so that cores exchange a few cache lines per turn instead of per frame.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering, fence};
use std::task::{Wake, Waker};
use std::time::Duration;

use crossbeam::queue::ArrayQueue;
use crossbeam::sync::{Parker, Unparker};
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Payload, Recipients, Transmit};

use crate::halt_polling::HaltPolling;
use crate::storage::{FileWrite, FileWritten, Writer};
use crate::{Clock, Counters, Options, Transport, Wait};

/// A node of a [`mesh`].
#[derive(Debug)]
pub struct Mem {
    id: NodeId,
    clock: Clock,
    wait: Wait,
    /// To each node, by id. The own one stays empty.
    outgoing: Vec<Arc<Ring>>,
    /// From each node, by id.
    incoming: Vec<Arc<Ring>>,
    doorbells: Vec<Arc<Doorbell>>,
    parker: Parker,
    /// Frames of the current `send`, by peer.
    staged: Vec<Vec<Frame>>,
    /// Peers of the current `send`.
    touched: Vec<usize>,
    writer: Writer,
    /// The own doorbell.
    waker: Waker,
    counters: Counters,
    polling: HaltPolling,
}

/// The frames on their way from one node to another.
#[derive(Debug)]
struct Ring {
    /// The frames of each `send`. Its capacity is also the limit on the frames in all.
    bundles: ArrayQueue<Vec<Frame>>,
    frames: AtomicUsize,
    /// Emptied bundles, on their way back to be filled again.
    spare: ArrayQueue<Vec<Frame>>,
}

const MAX_SPARE_BUNDLES: usize = 16;

impl Ring {
    fn new(frames: usize) -> Self {
        Self {
            bundles: ArrayQueue::new(frames),
            frames: AtomicUsize::new(0),
            spare: ArrayQueue::new(MAX_SPARE_BUNDLES),
        }
    }

    /// Takes as many frames as there is room for, and drops the others. Only one thread may call it.
    fn push(&self, staged: &mut Vec<Frame>, counters: &mut Counters) {
        let room = self.bundles.capacity() - self.frames.load(Ordering::Acquire);
        counters.dropped_frames += staged.len().saturating_sub(room) as u64;
        staged.truncate(room);
        if staged.is_empty() {
            return;
        }
        counters.sent_frames += staged.len() as u64;
        counters.sent_bytes += bytes(staged);
        self.frames.fetch_add(staged.len(), Ordering::Relaxed);
        // The peer's core read this memory last. One copy fetches its cache lines side by side, where each clone of a
        // payload would wait for the line before.
        let mut bundle = self.spare.pop().unwrap_or_default();
        bundle.append(staged);
        self.bundles.push(bundle).expect("there are no more bundles than frames");
    }

    /// Takes the frames that are there now: a sender that never stops must not keep the loop here.
    fn take(&self, inbox: &mut Vec<Frame>) {
        for mut bundle in std::iter::from_fn(|| self.bundles.pop()).take(self.bundles.len()) {
            self.frames.fetch_sub(bundle.len(), Ordering::Release);
            inbox.append(&mut bundle);
            drop(self.spare.push(bundle));
        }
    }
}

fn bytes(frames: &[Frame]) -> u64 {
    frames.iter().map(|frame| (Head::BYTES + frame.body.len()) as u64).sum()
}

/// Wakes one sleeping node.
#[derive(Debug)]
struct Doorbell {
    asleep: AtomicBool,
    unparker: Unparker,
}

impl Doorbell {
    /// Ends the node's sleep, and returns whether it slept.
    fn ring(&self) -> bool {
        let asleep = self.asleep.load(Ordering::SeqCst) && self.asleep.swap(false, Ordering::SeqCst);
        if asleep {
            self.unparker.unpark();
        }
        asleep
    }
}

impl Wake for Doorbell {
    fn wake(self: Arc<Self>) {
        fence(Ordering::SeqCst);
        self.ring();
    }
}

/// Creates the fully connected nodes `0..nodes`.
pub fn mesh(nodes: usize, clock: Clock, options: &Options) -> Vec<Mem> {
    let parkers: Vec<Parker> = (0..nodes).map(|_| Parker::new()).collect();
    let doorbell = |parker: &Parker| Doorbell { asleep: AtomicBool::new(false), unparker: parker.unparker().clone() };
    let doorbells: Vec<_> = parkers.iter().map(|parker| Arc::new(doorbell(parker))).collect();
    let capacity = |from, to| if from == to { 1 } else { options.link_frames.max(1) };
    let ring = |from, to| Arc::new(Ring::new(capacity(from, to)));
    let rings: Vec<Vec<Arc<Ring>>> = (0..nodes).map(|from| (0..nodes).map(|to| ring(from, to)).collect()).collect();
    let node = |(id, parker): (usize, Parker)| Mem {
        id: NodeId(id as u32),
        clock,
        wait: options.wait,
        outgoing: rings[id].clone(),
        incoming: rings.iter().map(|row| row[id].clone()).collect(),
        doorbells: doorbells.clone(),
        parker,
        staged: vec![Vec::new(); nodes],
        touched: Vec::new(),
        writer: Writer::default(),
        waker: doorbells[id].clone().into(),
        counters: Counters::default(),
        polling: HaltPolling::default(),
    };
    parkers.into_iter().enumerate().map(node).collect()
}

impl Mem {
    /// Takes all that has arrived.
    fn take_all(&mut self, inbox: &mut Vec<Frame>) -> bool {
        let before = inbox.len();
        self.incoming.iter().for_each(|ring| ring.take(inbox));
        self.counters.received_bytes += bytes(&inbox[before..]);
        self.counters.received_frames += (inbox.len() - before) as u64;
        inbox.len() > before
    }

    fn sleep_until(&mut self, deadline: Nanos) {
        let bell = &self.doorbells[self.id.0 as usize];
        bell.asleep.store(true, Ordering::SeqCst);
        self.writer.listen(&self.waker);
        // Pairs with the fences before the bell is rung: either the sender sees this node asleep, or this node sees the
        // input.
        fence(Ordering::SeqCst);
        if self.incoming.iter().all(|ring| ring.bundles.is_empty()) && !self.writer.any_over() {
            let patience = deadline.saturating_since(self.clock.now());
            self.counters.syscalls += 1;
            self.parker.park_timeout(Duration::from_nanos(patience));
        }
        self.writer.stop_listening();
        self.doorbells[self.id.0 as usize].asleep.store(false, Ordering::Relaxed);
    }

    #[inline]
    fn stage(&mut self, peer: NodeId, head: &Head, body: Payload) {
        match self.staged.get_mut(peer.0 as usize).filter(|_| peer != self.id) {
            Some(staged) => staged.push(Frame { head: *head, body }),
            None => self.counters.dropped_frames += 1,
        }
    }
}

impl Transport for Mem {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        for Transmit { to, head, body } in transmits.drain(..) {
            let first = match to {
                Recipients::One(peer) => peer,
                Recipients::Peers(peers) => {
                    let mut peers = peers.iter();
                    let Some(first) = peers.next() else { continue };
                    for peer in peers {
                        self.stage(peer, &head, body.clone());
                    }
                    first
                }
            };
            self.stage(first, &head, body);
        }
        for (peer, staged) in self.staged.iter_mut().enumerate().filter(|(_, staged)| !staged.is_empty()) {
            self.outgoing[peer].push(staged, &mut self.counters);
            self.touched.push(peer);
        }
        // A peer that is woken may take this core, so all have their frames first.
        fence(Ordering::SeqCst);
        for peer in self.touched.drain(..) {
            self.counters.syscalls += u64::from(self.doorbells[peer].ring());
        }
        Ok(())
    }

    fn recv(&mut self, deadline: Nanos, inbox: &mut Vec<Frame>) -> io::Result<()> {
        while !self.take_all(inbox) && !self.writer.any_over() {
            let now = self.clock.now();
            if now >= deadline {
                break;
            }
            match self.wait {
                Wait::Block if self.polling.goes_on(now) => {
                    self.counters.syscalls += 1;
                    self.polling.yield_core(now);
                }
                Wait::Block => self.sleep_until(deadline),
                polling => self.counters.syscalls += polling.pause(),
            }
        }
        if self.polling.is_waiting() {
            self.polling.end(self.clock.now());
        }
        Ok(())
    }

    fn write_file(&mut self, write: FileWrite) -> io::Result<()> {
        self.writer.write(write)
    }

    fn written(&mut self, done: &mut Vec<FileWritten>) {
        self.writer.written(done);
    }

    fn counters(&self) -> Counters {
        self.polling.split(self.writer.add_to(self.counters))
    }
}
