//! Mailboxes between the threads of one process: the ceiling of every other transport.
//!
//! Frames are moved between threads without encoding or copying their payload. Those of one `send` to one peer change
//! hands as one list, so that cores contend for one cache line a turn.

use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::task::{Wake, Waker};
use std::vec::Drain;
use std::{io, mem};

use crossbeam::sync::{Parker, Unparker};
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Payload, Transmit};

use crate::halt_polling::HaltPolling;
use crate::sleep::{Bell, Sleep, timeout};
use crate::storage::{FileWrite, FileWritten, Writer};
use crate::{Clock, ConnectionChange, ConnectionStats, Counters, Options, Transport, Wait};

/// A node of a [`mesh`].
#[derive(Debug)]
pub struct Mem {
    id: NodeId,
    clock: Clock,
    wait: Wait,
    /// The most frames in a mailbox.
    max_frames: usize,
    /// To each node, by id. The own one stays empty.
    outgoing: Vec<Arc<Mailbox>>,
    /// From each node, by id.
    incoming: Vec<Arc<Mailbox>>,
    doorbells: Vec<Arc<Doorbell>>,
    parker: Parker,
    /// Frames of the current `send`, by peer.
    staged: Vec<Bundle>,
    /// Peers of the current `send`.
    touched: Vec<usize>,
    /// Changes that the caller has not taken.
    changes: Vec<ConnectionChange>,
    writer: Writer,
    /// The own doorbell.
    waker: Waker,
    counters: Counters,
    polling: HaltPolling,
}

/// The frames on their way from one node to another. It fills one pair of cache lines, which processors fetch together.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Mailbox {
    /// Set after frames were put in, so that a look into an empty mailbox takes no lock and writes nothing.
    has_frames: AtomicBool,
    bundle: Mutex<Bundle>,
}

/// Frames, and the bytes that they would have on a wire.
#[derive(Debug, Default)]
struct Bundle {
    frames: Vec<Frame>,
    bytes: u64,
}

impl Mailbox {
    /// Takes frames up to a total of `max_frames`, and drops the others.
    fn put(&self, staged: &mut Bundle, max_frames: usize, counters: &mut Counters) {
        let mut bundle = self.bundle.lock().unwrap_or_else(PoisonError::into_inner);
        let room = max_frames - bundle.frames.len();
        if staged.frames.len() > room {
            counters.dropped_frames += (staged.frames.len() - room) as u64;
            staged.bytes -= staged.frames.drain(room..).map(|frame| wire_bytes(&frame.body)).sum::<u64>();
        }
        counters.sent_frames += staged.frames.len() as u64;
        counters.sent_bytes += staged.bytes;
        bundle.bytes += mem::take(&mut staged.bytes);
        move_frames(&mut staged.frames, &mut bundle.frames);
        drop(bundle);
        self.has_frames.store(true, Ordering::Release);
    }

    fn take(&self, inbox: &mut Vec<Frame>, counters: &mut Counters) {
        let mut bundle = self.bundle.lock().unwrap_or_else(PoisonError::into_inner);
        self.has_frames.store(false, Ordering::Relaxed);
        counters.received_frames += bundle.frames.len() as u64;
        counters.received_bytes += mem::take(&mut bundle.bytes);
        move_frames(&mut bundle.frames, inbox);
    }

    fn has_frames(&self) -> bool {
        self.has_frames.load(Ordering::Acquire)
    }
}

/// Appends frames to a list, without a copy if that is empty.
#[inline]
fn move_frames(from: &mut Vec<Frame>, to: &mut Vec<Frame>) {
    if to.is_empty() { mem::swap(from, to) } else { to.append(from) }
}

#[inline]
fn wire_bytes(body: &Payload) -> u64 {
    (Head::BYTES + body.len()) as u64
}

/// Wakes one sleeping node.
#[derive(Debug)]
struct Doorbell {
    asleep: AtomicBool,
    unparker: Unparker,
    /// The bell of a thread that serves other nodes too.
    shared: OnceLock<Arc<Bell>>,
    /// Set while `changes` has any, so that a look takes no lock.
    has_changes: AtomicBool,
    /// Peers that have left or returned.
    changes: Mutex<Vec<ConnectionChange>>,
}

impl Doorbell {
    /// Ends the node's sleep, and returns whether it slept.
    fn ring(&self) -> bool {
        let asleep = self.asleep.load(Ordering::SeqCst) && self.asleep.swap(false, Ordering::SeqCst);
        if asleep {
            self.unparker.unpark();
        }
        asleep || self.shared.get().is_some_and(|bell| bell.ring_if_awaited())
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
    let doorbell = |parker: &Parker| Doorbell {
        asleep: AtomicBool::new(false),
        unparker: parker.unparker().clone(),
        shared: OnceLock::new(),
        has_changes: AtomicBool::new(false),
        changes: Mutex::default(),
    };
    let doorbells: Vec<_> = parkers.iter().map(|parker| Arc::new(doorbell(parker))).collect();
    let mailboxes: Vec<Vec<Arc<Mailbox>>> = (0..nodes).map(|_| (0..nodes).map(|_| Arc::default()).collect()).collect();
    let node = |(id, parker): (usize, Parker)| Mem {
        id: NodeId(id as u32),
        clock,
        wait: options.wait,
        max_frames: options.link_frames.max(1),
        outgoing: mailboxes[id].clone(),
        incoming: mailboxes.iter().map(|row| row[id].clone()).collect(),
        doorbells: doorbells.clone(),
        parker,
        staged: (0..nodes).map(|_| Bundle::default()).collect(),
        touched: Vec::new(),
        changes: Vec::new(),
        writer: Writer::default(),
        waker: doorbells[id].clone().into(),
        counters: Counters::default(),
        polling: HaltPolling::default(),
    };
    parkers.into_iter().enumerate().map(node).collect()
}

impl Mem {
    /// Closes the node's connections, as the death of a process does, or opens them again (`up`). Frames that wait for the
    /// node are lost.
    pub fn set_connected(&mut self, up: bool) {
        for mailbox in &self.incoming {
            mailbox.take(&mut Vec::new(), &mut Counters::default());
        }
        for (_, doorbell) in self.doorbells.iter().enumerate().filter(|&(peer, _)| peer != self.id.0 as usize) {
            let mut changes = doorbell.changes.lock().unwrap_or_else(PoisonError::into_inner);
            ConnectionChange::new(self.id, up).add_to(&mut changes);
            doorbell.has_changes.store(true, Ordering::SeqCst);
            doorbell.ring();
        }
    }

    /// Moves the changes that peers have announced to the node's own list. Returns whether there were any.
    fn take_changes(&mut self) -> bool {
        let doorbell = &self.doorbells[self.id.0 as usize];
        if !doorbell.has_changes.load(Ordering::Acquire) {
            return false;
        }
        let mut changes = doorbell.changes.lock().unwrap_or_else(PoisonError::into_inner);
        doorbell.has_changes.store(false, Ordering::Relaxed);
        changes.drain(..).for_each(|change| change.add_to(&mut self.changes));
        true
    }

    /// Takes all that has arrived. Changes come first, so that none is seen before the last frames of its peer.
    fn take_all(&mut self, inbox: &mut Vec<Frame>) -> bool {
        let has_changed = self.take_changes();
        let before = inbox.len();
        for mailbox in self.incoming.iter().filter(|mailbox| mailbox.has_frames()) {
            mailbox.take(inbox, &mut self.counters);
        }
        has_changed || inbox.len() > before
    }

    fn sleep_until(&mut self, deadline: Nanos) {
        let bell = &self.doorbells[self.id.0 as usize];
        bell.asleep.store(true, Ordering::SeqCst);
        self.writer.listen(&self.waker);
        if self.may_sleep() && !self.writer.any_over() {
            self.counters.syscalls += 1;
            self.parker.park_timeout(timeout(self.clock.now(), deadline));
        }
        self.writer.stop_listening();
        self.doorbells[self.id.0 as usize].asleep.store(false, Ordering::Relaxed);
    }

    /// Returns whether nothing has arrived, after the node has announced its sleep.
    fn may_sleep(&self) -> bool {
        // Pairs with the fences before the bell is rung: either the sender sees this node asleep, or this node sees the
        // input.
        fence(Ordering::SeqCst);
        let has_changes = self.doorbells[self.id.0 as usize].has_changes.load(Ordering::Relaxed);
        !has_changes && !self.incoming.iter().any(|mailbox| mailbox.has_frames())
    }

    /// Adds frames to those for one peer.
    #[inline(always)]
    fn stage(&mut self, peer: NodeId, bytes: u64, frames: impl ExactSizeIterator<Item = Frame>) {
        if let Some(staged) = self.staged.get_mut(peer.0 as usize).filter(|_| peer != self.id) {
            staged.bytes += bytes;
            staged.frames.extend(frames);
        } else {
            self.counters.dropped_frames += frames.count() as u64;
        }
    }

    /// Sorts transmits by peer. Most have the recipients of the one before, so they are handled in runs.
    fn stage_all(&mut self, mut transmits: Drain<'_, Transmit>) {
        while let Some(&Transmit { to, .. }) = transmits.as_slice().first() {
            let run = transmits.as_slice().iter().take_while(|transmit| transmit.to == to);
            let (len, bytes) = run.fold((0, 0), |(len, bytes), next| (len + 1, bytes + wire_bytes(&next.body)));
            let mut peers = to.iter();
            let Some(first) = peers.next() else {
                transmits.nth(len - 1);
                continue;
            };
            for peer in peers {
                let copy = |transmit: &Transmit| Frame { body: transmit.body.clone(), head: transmit.head };
                self.stage(peer, bytes, transmits.as_slice()[..len].iter().map(copy));
            }
            self.stage(
                first,
                bytes,
                transmits.by_ref().take(len).map(|Transmit { head, body, .. }| Frame { head, body }),
            );
        }
    }
}

impl Transport for Mem {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        self.polling.on_frames(transmits.len());
        if transmits.is_empty() {
            return Ok(());
        }
        self.stage_all(transmits.drain(..));
        for (peer, staged) in self.staged.iter_mut().enumerate().filter(|(_, staged)| !staged.frames.is_empty()) {
            self.outgoing[peer].put(staged, self.max_frames, &mut self.counters);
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
        let before = inbox.len();
        if self.wait == Wait::Yield && self.polling.is_yield_due(self.clock.now()) {
            self.counters.syscalls += self.wait.pause();
        }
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
                polling => self.counters.syscalls += self.polling.pause(polling, now),
            }
        }
        if self.polling.is_waiting() {
            self.polling.end(self.clock.now());
        }
        self.polling.on_frames(inbox.len() - before);
        Ok(())
    }

    fn write_file(&mut self, write: FileWrite) -> io::Result<()> {
        self.writer.write(write)
    }

    fn written(&mut self, done: &mut Vec<FileWritten>) {
        self.writer.written(done);
    }

    fn connections(&mut self, changes: &mut Vec<ConnectionChange>) {
        changes.append(&mut self.changes);
    }

    fn counters(&self) -> Counters {
        self.polling.split(self.writer.add_to(self.counters))
    }

    fn poll(&mut self, _now: Nanos, inbox: &mut Vec<Frame>) -> io::Result<bool> {
        Ok(self.take_all(inbox))
    }

    fn listen<'a>(&'a mut self, sleep: &mut Sleep<'a>) {
        self.doorbells[self.id.0 as usize].shared.get_or_init(|| sleep.bell().clone());
        if !self.may_sleep() {
            sleep.end_by(Nanos::ZERO);
        }
    }

    fn open_control_connections(&mut self) {}

    fn send_control(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        self.send(transmits)
    }

    fn datagram_bytes(&self) -> Option<u16> {
        None
    }

    fn connection_stats(&self) -> Vec<ConnectionStats> {
        Vec::new()
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
