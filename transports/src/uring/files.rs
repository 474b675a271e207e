//! Writes to files, and the syncs that they share.

use std::io;
use std::os::fd::AsFd;

use super::operation::{Op, Patience, Tag};
use super::ring::{Completion, FileFlight, Ring};
use crate::Counters;
use crate::storage::{Begun, FileWrite, FileWritten, Groups};

/// A node's file writes.
#[derive(Default)]
pub(super) struct Files {
    /// By the number that their operations carry.
    flights: Vec<FileFlight>,
    /// Idle flights.
    free: Vec<usize>,
    /// Writes that are not yet queued in the ring.
    ready: Vec<Begun>,
    groups: Groups,
    /// The gathered write that syncs itself, if one is under way.
    lone: Option<LoneWrite>,
    over: Vec<FileWritten>,
    /// A sync was queued and not yet submitted.
    pressing: bool,
}

/// A write that began while no other was under way.
#[derive(Clone, Copy)]
struct LoneWrite {
    flight: usize,
    /// The group whose syncs wait for it.
    group: usize,
}

impl Files {
    /// Takes a write.
    pub(super) fn begin(&mut self, write: FileWrite) {
        let begun = Begun::new(write);
        if begun.is_whole() {
            return begun.end(Ok(()), &mut self.groups, &mut self.over);
        }
        self.ready.push(begun);
    }

    /// Starts the pending writes. Call it after all frames are queued: submitting to a disk delays the operations
    /// behind it.
    pub(super) fn start(&mut self, ring: &mut Ring) -> io::Result<()> {
        let is_alone = self.ready.len() == 1 && !self.any_under_way();
        for mut begun in self.ready.drain(..) {
            let flight = self.free.pop().unwrap_or_else(|| {
                self.flights.push(FileFlight::new(Tag::of_file(self.flights.len())));
                self.flights.len() - 1
            });
            if is_alone {
                self.lone = begun.sync_alone(&mut self.groups).map(|group| LoneWrite { flight, group });
            }
            self.flights[flight].begin(begun);
            self.flights[flight].submit(ring)?;
        }
        self.sync(ring)
    }

    /// Handles the completion of a write or a sync.
    pub(super) fn complete(
        &mut self,
        completion: &Completion,
        ring: &mut Ring,
        counters: &mut Counters,
    ) -> io::Result<()> {
        let place = completion.tag.place();
        if completion.op == Op::SyncFile {
            counters.file_syncs += 1;
            self.groups.synced(place, completion.result().map(|_| ()), &mut self.over);
            return Ok(());
        }
        counters.file_bytes += u64::from(completion.result().unwrap_or(0));
        if let Some((begun, result)) = self.flights[place].complete(completion, ring)? {
            counters.file_writes += 1;
            counters.file_syncs += u64::from(begun.syncs_itself() && result.is_ok());
            self.free.push(place);
            begun.end(result, &mut self.groups, &mut self.over);
            if let Some(lone) = self.lone.take_if(|lone| lone.flight == place) {
                self.groups.synced(lone.group, Ok(()), &mut self.over);
            }
        }
        Ok(())
    }

    /// Starts the syncs that are due: call it when all completions are taken, so that one serves all.
    pub(super) fn sync(&mut self, ring: &mut Ring) -> io::Result<()> {
        while let Some((place, file)) = self.groups.start() {
            ring.sync_file(file.as_fd(), Tag::of_file(place))?;
            self.pressing = true;
        }
        Ok(())
    }

    /// Submits a sync that was queued since the last enter: the disk need not wait for the node's turn.
    pub(super) fn hurry(&mut self, ring: &mut Ring) -> io::Result<()> {
        if std::mem::take(&mut self.pressing) && ring.has_work() { ring.enter(Patience::None) } else { Ok(()) }
    }

    /// Returns whether a finished write was not taken yet.
    pub(super) fn any_over(&self) -> bool {
        !self.over.is_empty()
    }

    /// Takes the completed writes.
    pub(super) fn written(&mut self, done: &mut Vec<FileWritten>) {
        done.append(&mut self.over);
    }

    /// Returns whether nothing is under way.
    pub(super) fn is_idle(&self) -> bool {
        self.ready.is_empty() && !self.any_under_way()
    }

    /// Returns whether a write is in the ring, or waits for its sync.
    fn any_under_way(&self) -> bool {
        self.free.len() < self.flights.len() || !self.groups.is_empty()
    }
}
