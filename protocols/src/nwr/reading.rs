//! The reads that a replica coordinates.

use super::message::Message;
use super::metadata::SERVICE;
use super::{Confirm, LocalCopy, Nwr, NwrStep};
use crate::mutant::Mutant;
use crate::wire::{Nanos, NodeId, Payload, PeerSet};

/// An unfinished batch of reads.
#[derive(Clone, Debug)]
pub(super) struct Read {
    reads: Payload,
    phase: Phase,
    /// The time at which its phase began.
    since: Nanos,
}

#[derive(Clone, Debug)]
enum Phase {
    /// The service is asked for the committed deltas.
    Fetching,
    /// All peers are asked, and these have replied.
    Asking(Vec<(NodeId, Payload)>),
    /// The answer is chosen, and too few replicas are known to hold it.
    WritingBack { versions: Payload, holders: PeerSet },
}

impl Nwr {
    /// Begins a batch of reads. Returns its number, which [`finished_reads`](Self::finished_reads) has in the end.
    pub fn read(&mut self, reads: Payload, step: &mut NwrStep<'_, impl LocalCopy>) -> u64 {
        self.last_read += 1;
        let number = self.last_read;
        self.reads.insert(number, Read { reads, phase: Phase::Fetching, since: step.now });
        if self.metadata.is_some() && self.id != SERVICE {
            self.request(number, self.peers, step);
        } else {
            self.on_fetched(number, step);
        }
        number
    }

    /// Asks the peers, once this replica knows all deltas that were committed when the read began.
    pub(super) fn on_fetched(&mut self, number: u64, step: &mut NwrStep<'_, impl LocalCopy>) {
        let Some(read) = self.reads.get_mut(&number).filter(|read| matches!(read.phase, Phase::Fetching)) else {
            return;
        };
        (read.phase, read.since) = (Phase::Asking(Vec::new()), step.now);
        if self.quorum(self.rules.read) == 1 {
            self.choose(number, step);
        } else {
            self.request(number, self.peers, step);
        }
    }

    /// Handles a peer's reply; `None` if it is malformed.
    pub(super) fn on_versions(
        &mut self,
        from: NodeId,
        number: u64,
        theirs: Payload,
        step: &mut NwrStep<'_, impl LocalCopy>,
    ) -> Option<()> {
        let quorum = self.quorum(self.rules.read);
        match self.reads.get_mut(&number).map(|read| &mut read.phase) {
            Some(Phase::Asking(replies)) if replies.iter().all(|&(peer, _)| peer != from) => {
                if replies.is_empty() || !self.rules.mutant.is(Mutant::N2) {
                    step.copy.merge(&theirs)?;
                }
                replies.push((from, theirs));
                if replies.len() + 1 == quorum {
                    self.choose(number, step);
                }
            }
            Some(Phase::WritingBack { versions, .. }) if *versions == theirs => self.on_holder(from, number),
            _ => {}
        }
        Some(())
    }

    /// Counts a replica that holds the answer of a read, and finishes the read if enough do.
    pub(super) fn on_holder(&mut self, holder: NodeId, number: u64) {
        let enough = match self.rules.confirm {
            Confirm::WriteBack if self.rules.mutant.is(Mutant::N3) => self.rules.read,
            Confirm::WriteBack => self.rules.write,
            Confirm::None | Confirm::Metadata => 1,
        };
        let Some(Read { phase: Phase::WritingBack { versions, holders }, .. }) = self.reads.get_mut(&number) else {
            return;
        };
        *holders = holders.with(holder);
        if holders.len() >= enough {
            self.finished_reads.push((number, versions.clone()));
            self.reads.remove(&number);
        }
    }

    /// Pings the peers that are heard, if the oldest read has waited for a heartbeat. Its requests may only be in a queue,
    /// which further copies would make longer.
    pub(super) fn ping_if_overdue(&self, step: &mut NwrStep<'_, impl LocalCopy>) {
        if self.reads.values().next().is_some_and(|read| read.since.later(self.heartbeat_ns) <= step.now) {
            self.send(step.exchange.heard(step.now), Message::Ping { sent: step.now }, step.out);
        }
    }

    /// Repeats the requests that a peer should have answered before the ping that was `sent` then.
    pub(super) fn on_echo(&mut self, from: NodeId, sent: Nanos, step: &mut NwrStep<'_, impl LocalCopy>) {
        if sent <= self.repeated_at[from.0 as usize] {
            return;
        }
        self.repeated_at[from.0 as usize] = step.now;
        for (&number, _) in self.reads.iter().filter(|(_, read)| read.since < sent) {
            self.request(number, PeerSet::EMPTY.with(from), step);
        }
    }

    /// Takes the answer from the own copy, which has merged R - 1 replies.
    fn choose(&mut self, number: u64, step: &mut NwrStep<'_, impl LocalCopy>) {
        let Some(Read { reads, phase, since }) = self.reads.get_mut(&number) else { return };
        let Phase::Asking(replies) = phase else { return };
        let versions = step.copy.versions(reads).unwrap_or(Payload::EMPTY);
        let counted = replies.iter().filter(|_| self.rules.confirm == Confirm::WriteBack);
        let holders = counted.filter(|(_, theirs)| *theirs == versions).map(|&(peer, _)| peer).collect();
        (*phase, *since) = (Phase::WritingBack { versions, holders }, step.now);
        self.on_holder(self.id, number);
        self.request(number, self.peers, step);
        if self.rules.mutant.is(Mutant::N4) {
            self.peers.iter().for_each(|peer| self.on_holder(peer, number));
        }
    }

    /// Sends the request of a read's phase to those of these peers that owe a reply.
    fn request(&self, number: u64, among: PeerSet, step: &mut NwrStep<'_, impl LocalCopy>) {
        let Some(Read { reads, phase, .. }) = self.reads.get(&number) else { return };
        let (replied, message) = match phase {
            Phase::Fetching => (self.peers.without(SERVICE), Message::Fetch { read: number }),
            Phase::Asking(replies) => {
                let committed = self.metadata.as_ref().map_or_else(Vec::new, |metadata| metadata.committed().into());
                let message = Message::Ask { read: number, committed, reads: reads.clone() };
                (replies.iter().map(|&(peer, _)| peer).collect(), message)
            }
            Phase::WritingBack { versions, holders } => {
                (*holders, Message::WriteBack { read: number, versions: versions.clone() })
            }
        };
        self.send(among.minus(replied), message, step.out);
    }
}
