//! Verifies a measured run after it has ended, with the order of its slots as the witness.
//!
//! During a run, each client thread records an [`Asked`] per batch and each replica an [`Applied`] per batch. These are
//! plain vectors on the thread that writes them, with nothing shared and no payload kept. Afterwards [`Trace::verify`] takes
//! the order of batches on which all replicas agree as the linearization that the log claims to be, and checks:
//!
//! | property | what must hold |
//! |---|---|
//! | state machine safety | replicas applied the same batch in each slot, with the same commands; none skipped a batch that another applied, except after its own last one, or where it received a snapshot instead |
//! | slot order | slots only increase; several batches share one only if the leader forms the batches |
//! | no invention | every applied batch was sent, by that client, with these commands |
//! | at most once | no batch was applied twice |
//! | nothing acknowledged is lost | every answered batch was applied; and if the run's [`Claim`] is known, a quorum had it in their logs, whether they survived or not |
//! | whole trace | if the run's [`Claim`] is known, the order has at least as many commands as clients saw answered |
//! | real-time order | a batch that was answered before another was first sent comes before it |
//! | sequential consistency | a batch whose answer its client had before it sent another comes before that one; this includes stale reads |
//! | results | replaying the order over the state machine gives exactly the results that each client received |
//!
//! A batch of reads that bypassed the log is placed where its answer says: after the last slot that the replica had applied.
//! There it must satisfy real time and the results as well. Stale reads are the exception: they may be older than what other
//! clients have seen, but never older than what their own client has, so they are checked against each client's own order
//! and the results.
//!
//! Together these properties say that the run was linearizable, with batches as the operations: the order is complete,
//! explains every answer, and no client can tell the run from one that processed one batch at a time. With stale reads, the
//! run was sequentially consistent (Lamport, *How to Make a Multiprocessor Computer That Correctly Executes Multiprocess
//! Programs*, 1979): clients could notice a difference only by talking to each other. A client's own order is defined by the
//! answers it had before it sent a batch; batches that it has in flight together are concurrent. Each check is one pass,
//! linear in the number of batches (the last one in the commands), so ten million commands take seconds.
//!
//! With several consensus groups, each group has its own order, and its part of the run is checked against that alone. This
//! suffices: a key belongs to one group, so no state is in two, and linearizability is local (Herlihy & Wing,
//! *Linearizability: A Correctness Condition for Concurrent Objects*, 1990, section 3.1: a history is linearizable if each
//! object's part of it is). Sequential consistency is not local: with stale reads each group's part is sequentially
//! consistent, but the whole may not be.
//!
//! Commands are not kept but generated again: a client's [`CommandStream`] is seeded, so its batches can be written a second
//! time, each with its number of commands. Commands that depend on answers are kept in the stream, without their filler. Results
//! and applied commands are kept as 64-bit digests.

use std::collections::BTreeMap;

use bytes::BytesMut;
use quorumbench_config::spec::{Fault, MachineName, Point, ProtocolName, fewest_voters};
use quorumbench_node::load::CommandStream;
use quorumbench_node::load::batch::{BatchHead, Commands, Writer};
use quorumbench_node::replica::machine::{Kv, Machine, Null};
use quorumbench_protocols::{Feature, NodeId, Payload, PeerSet, quorum};

mod violation;

pub(crate) use quorumbench_node::client::trace::ClientTrace;
pub use quorumbench_node::client::trace::{Asked, Served};
pub use quorumbench_node::replica::trace::{Applied, content, digest};
pub(crate) use quorumbench_node::replica::trace::{ReplicaTrace, Skipped, Stored};
pub use violation::WitnessViolation;

/// Trace of a run, to be verified.
#[derive(Clone, Debug, Default)]
pub struct Trace {
    /// Each client's batches and answers, by group.
    pub clients: Vec<ClientTrace>,
    /// Replicas by node id. A replica has one trace for each incarnation (from a start to a crash), the last first; each
    /// begins with an empty state machine.
    pub replicas: Vec<ReplicaTrace>,
}

/// Facts about a run that its trace alone does not show, and must agree with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// Lower bound of the commands that clients saw answered.
    pub answered: u64,
    /// Number of replicas that vote. They are the first ones.
    pub voters: usize,
    /// Number of voters that must have a batch in their logs before its client is answered.
    pub quorum: usize,
}

/// Size of a verified trace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// Number of batches in the order.
    pub batches: u64,
    /// Number of their commands.
    pub commands: u64,
}

impl Claim {
    /// Returns the claim of a run of `point` in which clients saw at least `answered` commands answered.
    pub fn of(point: &Point, answered: u64) -> Self {
        let quorum = match point.cluster.protocol {
            // Echo replicates nothing.
            protocol if protocol == ProtocolName::ECHO => 1,
            // A trace cannot tell which batch such a record holds.
            protocol if protocol.has(Feature::OwnRecords) => 0,
            _ => point.quorums().phase2(),
        };
        Self { answered, voters: point.voters(), quorum }
    }

    /// Allows for changes of membership: added replicas vote too, and the quorum is that of the smallest membership.
    #[must_use]
    pub fn under(self, faults: &[Fault], point: &Point) -> Self {
        let fewest = fewest_voters(point, faults);
        let voters = if point.cluster.spares > 0 { point.replica_nodes() } else { self.voters };
        Self {
            voters,
            quorum: if fewest < point.voters() && self.quorum > 0 { quorum::majority(fewest) } else { self.quorum },
            ..self
        }
    }
}

/// A batch in the verified order.
#[derive(Clone, Copy, Debug)]
struct Step {
    batch: Applied,
    kind: BatchKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BatchKind {
    /// Any batch that went through the log, reads included.
    Write,
    /// Reads that bypassed the log.
    Read,
    /// Reads that bypassed the log, and may be stale.
    StaleRead,
}

impl Trace {
    /// Adds the traces of a replica, one per incarnation.
    pub(crate) fn add_replica(&mut self, replica: NodeId, incarnations: impl IntoIterator<Item = ReplicaTrace>) {
        self.replicas
            .extend(incarnations.into_iter().map(|incarnation| ReplicaTrace { replica: replica.0, ..incarnation }));
    }

    /// Allows for clients whose clocks differ by up to `error_ns` from the true time: each batch may have been sent that much
    /// earlier, and answered that much later.
    pub(crate) fn allow_clock_errors(&mut self, error_ns: u64) {
        for asked in self.clients.iter_mut().flat_map(|client| &mut client.asked) {
            asked.sent_ns = asked.sent_ns.saturating_sub(error_ns);
            // Saturation keeps `Asked::UNANSWERED` as it is.
            asked.answered_ns = asked.answered_ns.saturating_add(error_ns);
        }
    }

    /// Verifies the run against its own logs, group by group, by replaying it over `machine`.
    ///
    /// # Errors
    /// The first [`WitnessViolation`], in the order of the table above.
    pub fn verify(&self, machine: MachineName) -> Result<Verified, WitnessViolation> {
        self.verify_groups(machine, None, false)
    }

    /// Verifies the trace as [`verify`](Self::verify) does, and against `claim`. A trace that lacks commands fails, because
    /// it proves nothing about them.
    ///
    /// # Errors
    /// As [`verify`](Self::verify).
    pub fn verify_claim(&self, machine: MachineName, claim: Claim) -> Result<Verified, WitnessViolation> {
        self.verify_groups(machine, Some(claim), false)
    }

    /// Verifies the trace of a point as [`verify_claim`](Self::verify_claim) does. If the point's leader forms the batches,
    /// several of them may share a slot.
    ///
    /// # Errors
    /// As [`verify`](Self::verify).
    pub fn verify_point(&self, point: &Point, claim: Claim) -> Result<Verified, WitnessViolation> {
        self.verify_groups(point.cluster.machine, Some(claim), point.batches_at_leader())
    }

    /// Returns each group's batches in the order of its log, with what their clients saw.
    pub fn logs(&self) -> Result<BTreeMap<u16, Vec<(Applied, Asked)>>, WitnessViolation> {
        let log = |(group, trace): (u16, GroupTrace<'_>)| {
            let order = trace.agreed_order(true)?;
            trace.exactly_once(&order)?;
            Ok((group, order.into_iter().map(|batch| (batch, trace.asked(&batch))).collect()))
        };
        self.groups().into_iter().map(log).collect()
    }

    fn groups(&self) -> BTreeMap<u16, GroupTrace<'_>> {
        let mut groups: BTreeMap<u16, GroupTrace<'_>> = BTreeMap::new();
        self.clients.iter().for_each(|client| groups.entry(client.group).or_default().clients.push(client));
        self.replicas.iter().for_each(|replica| groups.entry(replica.group).or_default().replicas.push(replica));
        groups
    }

    fn verify_groups(
        &self,
        machine: MachineName,
        claim: Option<Claim>,
        shares_slots: bool,
    ) -> Result<Verified, WitnessViolation> {
        let groups = self.groups();
        let several = groups.len() > 1;
        let mut sum = Verified::default();
        for (group, trace) in groups {
            let in_group = |violation| {
                if several { WitnessViolation::InGroup { group, breach: Box::new(violation) } } else { violation }
            };
            let Verified { batches, commands } = trace.verify(machine, claim, shares_slots).map_err(in_group)?;
            sum = Verified { batches: sum.batches + batches, commands: sum.commands + commands };
        }
        match claim {
            Some(Claim { answered, .. }) if sum.commands < answered => {
                Err(WitnessViolation::Unrecorded { answered, recorded: sum.commands })
            }
            _ => Ok(sum),
        }
    }
}

/// Trace of one consensus group.
#[derive(Debug, Default)]
struct GroupTrace<'a> {
    clients: Vec<&'a ClientTrace>,
    replicas: Vec<&'a ReplicaTrace>,
}

impl GroupTrace<'_> {
    fn verify(
        &self,
        machine: MachineName,
        claim: Option<Claim>,
        shares_slots: bool,
    ) -> Result<Verified, WitnessViolation> {
        let order = self.agreed_order(shares_slots)?;
        self.exactly_once(&order)?;
        if let Some(claim) = claim {
            self.stored_by_quorum(&order, claim)?;
        }
        let whole = self.with_reads(&order);
        self.real_time(&whole)?;
        self.program_order(&whole)?;
        match machine {
            MachineName::Null => self.replay::<Null>(&whole, false)?,
            MachineName::Kv => self.replay::<Kv>(&whole, true)?,
            // The families of these machines have the commands, and replay them.
            MachineName::Bank | MachineName::Text => {}
        }
        let commands = whole.iter().map(|step| u64::from(step.batch.commands)).sum();
        Ok(Verified { batches: whole.len() as u64, commands })
    }

    /// Inserts the reads that bypassed the log into the order, each after its slot. Reads of one slot are ordered by their
    /// send times: if real time allows any order, it allows this one.
    fn with_reads(&self, order: &[Applied]) -> Vec<Step> {
        let mut reads = Vec::new();
        for client in &self.clients {
            for &Served { sequence, slot } in &client.served {
                let asked = client.asked[sequence as usize];
                let batch = Applied { slot, sequence, client: client.client, commands: asked.commands, content: 0 };
                let kind = if client.stale { BatchKind::StaleRead } else { BatchKind::Read };
                reads.push((asked.sent_ns, Step { batch, kind }));
            }
        }
        reads.sort_unstable_by_key(|(sent_ns, read)| (read.batch.slot, *sent_ns, read.batch.sequence));
        let mut reads = reads.into_iter().map(|(_, read)| read).peekable();
        let mut whole = Vec::with_capacity(order.len() + reads.len());
        for &batch in order {
            while let Some(read) = reads.next_if(|read| read.batch.slot < batch.slot) {
                whole.push(read);
            }
            whole.push(Step { batch, kind: BatchKind::Write });
        }
        whole.extend(reads);
        whole
    }

    /// Merges what the replicas applied into one order. For each slot, every replica must have applied the same batches, or
    /// have them in a snapshot.
    fn agreed_order(&self, shares_slots: bool) -> Result<Vec<Applied>, WitnessViolation> {
        let longest = self.replicas.iter().map(|replica| replica.applied.len()).max();
        let mut order: Vec<Applied> = Vec::with_capacity(longest.unwrap_or_default());
        let mut at = vec![0; self.replicas.len()];
        let next = |at: &[usize], replica: usize| self.replicas[replica].applied.get(at[replica]).copied();
        let all = || 0..self.replicas.len();
        while let Some((slot, first)) =
            all().filter_map(|replica| Some((next(&at, replica)?.slot, replica))).min_by_key(|&(slot, _)| slot)
        {
            let batch = self.replicas[first].applied[at[first]];
            for replica in all() {
                match next(&at, replica) {
                    Some(other) if other == batch => at[replica] += 1,
                    Some(other) if other.slot == slot || !self.replicas[replica].skips(slot) => {
                        return Err(WitnessViolation::Diverged {
                            replicas: [first, replica].map(|index| self.replicas[index].replica),
                            applied: [batch, other],
                        });
                    }
                    _ => {}
                }
            }
            order.push(batch);
        }
        match order.windows(2).find(|pair| pair[0].slot > pair[1].slot || pair[0].slot == pair[1].slot && !shares_slots)
        {
            Some(pair) => Err(WitnessViolation::SlotsOutOfOrder { earlier: pair[0], later: pair[1] }),
            None => Ok(order),
        }
    }

    /// Checks that every applied batch was sent, that none was applied twice, and that every answered one was applied.
    fn exactly_once(&self, order: &[Applied]) -> Result<(), WitnessViolation> {
        let mut applied: Vec<Vec<bool>> = self.clients.iter().map(|client| vec![false; client.asked.len()]).collect();
        for batch in order {
            let index = self.index(batch.client).filter(|&client| {
                let asked = self.clients[client].asked.get(batch.sequence as usize);
                asked.is_some_and(|asked| asked.commands == batch.commands)
            });
            let Some(index) = index else { return Err(WitnessViolation::Invented(*batch)) };
            if std::mem::replace(&mut applied[index][batch.sequence as usize], true) {
                let same = |other: &&Applied| (other.client, other.sequence) == (batch.client, batch.sequence);
                let first = *order.iter().find(same).expect("a duplicate has an earlier occurrence");
                return Err(WitnessViolation::Twice { first, second: *batch });
            }
        }
        for (client, mut applied) in self.clients.iter().zip(applied) {
            for read in &client.served {
                let place = applied.get_mut(read.sequence as usize).filter(|applied| !**applied);
                // A batch of reads is either in the log or bypassed it, and answered once.
                let &Served { sequence, slot } = read;
                let batch = Applied { slot, sequence, client: client.client, commands: 0, content: 0 };
                *place.ok_or(WitnessViolation::Invented(batch))? = true;
            }
            let lost = |(asked, applied): (&Asked, bool)| asked.answered_ns != Asked::UNANSWERED && !applied;
            if let Some(sequence) = client.asked.iter().zip(applied).position(lost) {
                let asked = client.asked[sequence];
                return Err(WitnessViolation::Lost { client: client.client, sequence: sequence as u64, asked });
            }
        }
        Ok(())
    }

    /// Checks that a quorum had every answered batch of the log in their logs. A batch that a replica applied or received in
    /// a snapshot also counts as stored there, since the log may have been truncated, or its last records not reported.
    fn stored_by_quorum(&self, order: &[Applied], claim: Claim) -> Result<(), WitnessViolation> {
        let mut holders: Vec<Vec<PeerSet>> =
            self.clients.iter().map(|client| vec![PeerSet::EMPTY; client.asked.len()]).collect();
        for replica in self.replicas.iter().filter(|replica| (replica.replica as usize) < claim.voters) {
            let mut has = |client: u32, sequence: u64| {
                let client = self.index(client).map(|index| &mut holders[index]);
                if let Some(holders) = client.and_then(|batches| batches.get_mut(sequence as usize)) {
                    *holders = holders.with(NodeId(replica.replica));
                }
            };
            replica.stored.iter().for_each(|batch| has(batch.client, batch.sequence));
            replica.applied.iter().for_each(|batch| has(batch.client, batch.sequence));
            for skipped in &replica.skipped {
                let from = order.partition_point(|batch| batch.slot <= skipped.after);
                let to = order.partition_point(|batch| batch.slot <= skipped.upto);
                order[from..to.max(from)].iter().for_each(|batch| has(batch.client, batch.sequence));
            }
        }
        for (client, mut holders) in self.clients.iter().zip(holders) {
            // Reads that bypass the log need no quorum.
            client.served.iter().for_each(|read| holders[read.sequence as usize] = PeerSet::first(claim.voters));
            let lacks = |(asked, holders): (&Asked, &PeerSet)| {
                asked.answered_ns != Asked::UNANSWERED && holders.len() < claim.quorum
            };
            if let Some(at) = client.asked.iter().zip(&holders).position(lacks) {
                return Err(WitnessViolation::StoredByFew {
                    client: client.client,
                    sequence: at as u64,
                    asked: client.asked[at],
                    replicas: holders[at].iter().map(|id| id.0).collect(),
                    quorum: claim.quorum,
                });
            }
        }
        Ok(())
    }

    /// Checks that no batch comes after one that was sent when it was already answered: the latest send time so far must not
    /// exceed the batch's answer time. Equal times are allowed.
    fn real_time(&self, whole: &[Step]) -> Result<(), WitnessViolation> {
        let mut latest: Option<(Applied, Asked)> = None;
        for Step { batch, .. } in whole.iter().filter(|step| step.kind != BatchKind::StaleRead) {
            let asked = self.asked(batch);
            if let Some(earlier) = latest.filter(|(_, latest)| latest.sent_ns > asked.answered_ns) {
                return Err(WitnessViolation::OutOfTime { earlier, later: (*batch, asked) });
            }
            if latest.is_none_or(|(_, latest)| asked.sent_ns > latest.sent_ns) {
                latest = Some((*batch, asked));
            }
        }
        Ok(())
    }

    /// Checks the same for each client's own batches, by their sequences instead of the clock: the highest sequence so far
    /// must overlap this batch.
    fn program_order(&self, whole: &[Step]) -> Result<(), WitnessViolation> {
        let mut latest: Vec<Option<Applied>> = vec![None; self.clients.len()];
        for Step { batch, .. } in whole {
            let client = self.index(batch.client).expect("the client of every sent batch has an index");
            let overlapping = u64::from(self.clients[client].asked[batch.sequence as usize].overlapping);
            let knows = |latest: &Applied| overlapping > 0 && latest.sequence >= batch.sequence + overlapping;
            if let Some(earlier) = latest[client].filter(knows) {
                return Err(WitnessViolation::OutOfProgramOrder { earlier, later: *batch });
            }
            if latest[client].is_none_or(|latest| batch.sequence > latest.sequence) {
                latest[client] = Some(*batch);
            }
        }
        Ok(())
    }

    /// Replays the order and compares the results. Without `rewrite` the machine ignores the commands, so they are not
    /// generated again.
    fn replay<M: Machine>(&self, whole: &[Step], rewrite: bool) -> Result<(), WitnessViolation> {
        let mut machine = M::default();
        let mut results = BytesMut::new();
        if let Some((Some(preload), group)) =
            self.clients.first().map(|client| (&client.commands.preload, client.group))
        {
            preload.each_batch(group, |head, body| {
                machine.apply(head, Commands::new(head, body), &mut results);
                results.clear();
                true
            });
        }
        let mut writers: Vec<Rewriter<'_>> = self.clients.iter().map(|client| Rewriter::new(client)).collect();
        for Step { batch, kind } in whole {
            let client = self.index(batch.client).expect("the client of every sent batch has an index");
            let head = BatchHead { commands: batch.commands, ..BatchHead::default() };
            let body = if rewrite { writers[client].batch(batch.sequence) } else { Payload::EMPTY };
            if rewrite && *kind == BatchKind::Write && batch.content != content(&body) {
                return Err(WitnessViolation::Invented(*batch));
            }
            let commands = Commands::new(&head, &body);
            match kind {
                BatchKind::Write => machine.apply(&head, commands, &mut results),
                BatchKind::Read | BatchKind::StaleRead => machine.read(&head, commands, &mut results),
            }
            let replayed = digest(&results.split().freeze().into());
            let asked = self.asked(batch);
            if asked.answered_ns != Asked::UNANSWERED && asked.told != replayed {
                return Err(WitnessViolation::ToldOtherwise { batch: *batch, asked, replayed });
            }
        }
        Ok(())
    }

    /// Returns the index of a client's trace. In a real run ids are consecutive, so the first guess is right.
    fn index(&self, client: u32) -> Option<usize> {
        let is = |index: &usize| self.clients.get(*index).is_some_and(|each| each.client == client);
        let guess = client.checked_sub(self.clients.first()?.client)? as usize;
        Some(guess).filter(is).or_else(|| (0..self.clients.len()).find(is))
    }

    /// Returns what the client saw of a batch. The batch must be known to exist.
    fn asked(&self, batch: &Applied) -> Asked {
        let client = self.index(batch.client).expect("the client of every sent batch has an index");
        self.clients[client].asked[batch.sequence as usize]
    }
}

/// Generates a client's batches a second time.
struct Rewriter<'a> {
    asked: &'a [Asked],
    commands: CommandStream,
    chunk: BytesMut,
    /// Sequence of the next batch in the stream.
    next: u64,
    /// Earlier batches that are still to be requested, because later ones were applied first.
    overtaken: BTreeMap<u64, Payload>,
}

impl<'a> Rewriter<'a> {
    fn new(trace: &'a ClientTrace) -> Self {
        let commands = trace.commands.clone();
        Self { asked: &trace.asked, commands, chunk: BytesMut::new(), next: 0, overtaken: BTreeMap::new() }
    }

    /// Returns the batch with this sequence. Each can be requested once.
    fn batch(&mut self, sequence: u64) -> Payload {
        while self.next <= sequence {
            if self.asked[self.next as usize].commands > 0 {
                self.commands.begin_batch();
            }
            let mut writer = Writer::new(&mut self.chunk, BatchHead::default());
            for _ in 0..self.asked[self.next as usize].commands {
                writer.command(|chunk| self.commands.write(chunk));
            }
            let body = Payload::from(writer.finish());
            self.next += 1;
            if self.next > sequence {
                return body;
            }
            self.overtaken.insert(self.next - 1, body);
        }
        self.overtaken.remove(&sequence).expect("each batch is looked up once")
    }
}

#[cfg(test)]
mod node_tests;
#[cfg(test)]
mod tests;
