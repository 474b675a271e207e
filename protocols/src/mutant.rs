//! Bugs that real systems had, each behind a switch. The checks must find every one, which shows that they can fail.
//!
//! Only the feature `mutants` can switch a bug on. Without it [`Switch::is`] is `false` at compile time, and the compiler
//! removes all of them.

/// Declares the enum and everything known of each bug in one place.
macro_rules! mutants {
    ($($variant:ident: $bug:literal, seen in $seen:literal, found as $($property:literal)|+ $(, in $protocol:literal)?;)+) => {
        /// A bug to plant.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Mutant {
            $(#[doc = $bug] $variant,)+
        }

        #[cfg(feature = "mutants")]
        impl Mutant {
            /// All bugs, in the order of their declaration.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The bug's identifier in the list of published bugs.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => stringify!($variant),)+ }
            }

            /// The bug in one line.
            pub const fn bug(self) -> &'static str {
                match self { $(Self::$variant => $bug,)+ }
            }

            /// The protocol, or the scheme of atomic commit, that has the bug.
            pub const fn protocol(self) -> &'static str {
                match self { $(Self::$variant => [$($protocol,)? "raft"][0],)+ }
            }

            /// The system or paper from which the bug is known.
            pub const fn seen(self) -> &'static str {
                match self { $(Self::$variant => $seen,)+ }
            }

            /// The published names of the properties that the bug breaks; a check may report any of them first.
            pub const fn breaks(self) -> &'static [&'static str] {
                match self { $(Self::$variant => &[$($property),+],)+ }
            }
        }
    };
}

// Known bugs that cannot be planted:
// - R3 in one write: term and vote of one turn are one write, and no promise comes between. R3c has the vote a turn later.
// - R9 with a match that goes back: the leader counts too little, never too much, and the next heartbeat repairs it.
// - R13 with a pause between judging a lease and answering (yugabyte-db #915): the lease held between question and answer.
// - P2 in Multi-Paxos: an acceptance counts only for the ballot that it names.
// - P5 in basic Paxos: a proposer handles one slot at a time and leaves no hole; taking any accepted value is P5a.
// - P6 in basic Paxos: an acceptance names its ballot, and a round has one.
// - P7 in Multi-Paxos: candidates draw timeouts as in Raft, so there is no backoff to remove.
// - P8 in basic Paxos: its quorums are majorities.
mutants! {
    R1: "a slot of an old term is committed by counting replicas", seen in "LogCabin #44, goraft #27",
        found as "leader completeness" | "committed slots never change" | "state machine safety";
    // Needs an even number of voters, and two leaders that change them before their first commit: of four nodes, {0, 1, 2}
    // and {1, 2, 3} have majorities that do not meet.
    R2: "a change of membership before a slot of the current term is committed",
        seen in "Ongaro, raft-dev, 2015; openraft #2051",
        found as "leader completeness" | "committed slots never change" | "state machine safety";
    R3a: "the vote is not recorded with its term", seen in "hashicorp/raft #661",
        found as "election safety";
    // Two leaders of a term write different slots, which breaks log matching.
    R3b: "a vote is given before it is durable", seen in "hashicorp/raft #661",
        found as "election safety" | "log matching";
    // Needs a crash between two syncs, and then a vote request of the same term: a late one, or one after a transfer.
    R3c: "the vote is recorded a step after its term, and promised with the term", seen in "hashicorp/raft #661",
        found as "election safety" | "log matching";
    // The lost slot may be a change of membership, which costs liveness.
    R4a: "a follower acknowledges before it is durable", seen in "etcd #14370",
        found as "leader completeness" | "committed slots never change" | "nothing acknowledged is lost" | "liveness";
    R4b: "a leader counts itself before it is durable", seen in "etcd #14370",
        found as "leader completeness" | "committed slots never change" | "nothing acknowledged is lost";
    R5a: "durability of a truncated slot is credited to what overwrote it", seen in "etcd-io/raft, append ABA race",
        found as "leader completeness" | "committed slots never change" | "nothing acknowledged is lost";
    R5b: "what was durable before a truncation still counts after it", seen in "rabbitmq/ra #637",
        found as "leader completeness" | "committed slots never change" | "nothing acknowledged is lost" | "liveness";
    R5c: "a sync that completes early vouches for those before it", seen in "openraft #1964",
        found as "leader completeness" | "committed slots never change" | "nothing acknowledged is lost"
            | "election safety";
    R6: "a stale append truncates without a conflict", seen in "akka-raft #66, CCF #5991",
        found as "leader completeness" | "committed slots never change" | "liveness";
    R7: "commit up to the own last slot, not the last one matched", seen in "copycat #265, scylla #9965",
        found as "committed slots never change" | "state machine safety" | "leader completeness";
    R8: "a follower acknowledges its own log's end", seen in "CCF #6001",
        found as "leader completeness" | "committed slots never change" | "correct nodes are well-formed";
    // The leader never sends what it believes to be there, and counts it as replicated.
    R9: "a hint of where logs may meet is taken for a match", seen in "CCF #5325",
        found as "leader completeness" | "committed slots never change" | "nothing acknowledged is lost" | "liveness";
    R10: "a conflicting tail is not truncated", seen in "Raft paper, figure 2",
        found as "log matching" | "leader completeness" | "committed slots never change";
    R11a: "a snapshot that comes late replaces newer state", seen in "hashicorp/raft #704",
        found as "committed slots never change";
    R11b: "a snapshot keeps a conflicting slot and what follows it", seen in "openraft #1808",
        found as "log matching" | "committed slots never change" | "leader completeness";
    R12a: "a resent command is applied twice", seen in "ratis #915",
        found as "applied at most once" | "replies do not contradict";
    K1: "a compare-and-swap tests only that its key exists, and so loses an update", seen in "Berenson et al. 1995, P4",
        found as "replies do not contradict";
    // Without the client's session, the leader waits for a batch that was applied long ago.
    R12b: "sessions are lost in a snapshot", seen in "atomix #982",
        found as "applied at most once" | "replies do not contradict" | "liveness";
    R12c: "sessions expire by each replica's own clock", seen in "thesis, section 6.3",
        found as "applied at most once" | "replies do not contradict" | "liveness";
    R13a: "a deposed leader answers reads without asking a majority", seen in "etcd #741",
        found as "linearizable reads";
    R13b: "a new leader answers reads before its first commit", seen in "etcd #7331",
        found as "linearizable reads";
    R13c: "a read is confirmed by a round sent before it came", seen in "etcd #20418",
        found as "linearizable reads";
    R13d: "a lease is kept through a leadership transfer", seen in "openraft #1747, etcd-io/raft #99",
        found as "linearizable reads";
    R13e: "a lease counts from when answers came, not from what they answer", seen in "our own",
        found as "linearizable reads";
    R14a: "a node of a lower term is ignored for ever", seen in "etcd #8243, openraft #1796",
        found as "liveness";
    R14b: "a leader that hears nobody is kept alive by those that hear it", seen in "openraft #2080",
        found as "liveness";
    R14c: "a leader that hears one other leads on, and that one, a bridge, votes for nobody", seen in "openraft #2080",
        found as "liveness";
    R15a: "a joint configuration is counted over the union, not over each half", seen in "CCF #3948",
        found as "leader completeness" | "committed slots never change" | "state machine safety" | "election safety"
            | "nothing acknowledged is lost";
    R15b: "a promoted learner that does not know it yet refuses its vote", seen in "etcd #10998",
        found as "liveness";
    // An elected learner breaks no safety rule: it commits with the voters' majorities, and hands over.
    R15c: "a learner campaigns", seen in "redpanda #8495",
        found as "learners only learn";
    R16: "a wiped node comes back blank under its old id", seen in "Vanlightly, standard-raft",
        found as "election safety" | "leader completeness" | "committed slots never change";
    R17: "corruption is taken for a torn tail", seen in "Alagappan et al., FAST 2018",
        found as "election safety" | "leader completeness" | "committed slots never change"
            | "correct nodes are well-formed";
    R18: "an interrupted leadership transfer leaves its flag set", seen in "hashicorp/raft #696",
        found as "liveness";
    // Followers learn of a commit after the client does, so they elect a node that lacks an acknowledged write.
    R19: "votes compare the last committed entry, not the last one", seen in "CCF #520, #589",
        found as "leader completeness" | "committed slots never change" | "nothing acknowledged is lost";
    Z1: "what a TRUNC cuts is kept in memory", seen in "ZOOKEEPER-2845",
        found as "log matching" | "committed slots never change" | "correct nodes are well-formed"
            | "no panic", in "zab";
    Z2: "NEWLEADER is acknowledged before the history is durable", seen in "ZOOKEEPER-3911, -4646",
        found as "leader completeness" | "committed slots never change" | "nothing acknowledged is lost"
            | "primary integrity", in "zab";
    Z3: "the epoch is durable before the history that it vouches for", seen in "ZOOKEEPER-4643",
        found as "leader completeness" | "committed slots never change" | "nothing acknowledged is lost"
            | "primary integrity" | "correct nodes are well-formed", in "zab";
    Z4: "proposals race past each other during synchronization", seen in "ZOOKEEPER-4685, -3023, -4785",
        found as "log matching" | "committed slots never change" | "correct nodes are well-formed", in "zab";
    Z5: "a COMMIT before UPTODATE leaves a hole in what is delivered", seen in "ZOOKEEPER-4394, -4925",
        found as "delivery in slot order, once" | "state machine safety", in "zab";
    Z6: "a TRUNC cuts the memory and not the journal", seen in "ZOOKEEPER-4882, -5094",
        found as "log matching" | "committed slots never change" | "leader completeness"
            | "correct nodes are well-formed", in "zab";
    Z7: "votes are not totally ordered", seen in "ZOOKEEPER-1419, -1818",
        found as "liveness", in "zab";
    // A follower notices the gap and synchronizes anew, so the check reads what the leader sends.
    Z8a: "a transaction is not proposed to those that have only acknowledged the epoch", seen in "ZAB's paper",
        found as "proposals leave no gap", in "zab";
    Z8b: "a follower does not bear a proposal that comes twice", seen in "ZAB's paper",
        found as "log matching" | "correct nodes are well-formed", in "zab";
    Z8c: "the COMMIT of NEWLEADER commits all that was synchronized", seen in "ZAB's paper",
        found as "committed slots never change" | "state machine safety" | "leader completeness"
            | "correct nodes are well-formed" | "primary integrity" | "linearizable reads", in "zab";
    ZO: "an observer is counted in a quorum", seen in "our own",
        found as "leader completeness" | "committed slots never change" | "nothing acknowledged is lost"
            | "primary integrity"
            | "correct nodes are well-formed", in "zab";
    ZT: "a TRUNC cuts a committed transaction", seen in "our own",
        found as "committed slots never change" | "leader completeness" | "log matching"
            | "correct nodes are well-formed", in "zab";
    ZS: "a follower answers a read with what it has, and sends no SYNC", seen in "our own",
        found as "linearizable reads", in "zab";
    ZQ: "a leader answers a SYNC without asking a quorum", seen in "ZOOKEEPER-1675",
        found as "linearizable reads", in "zab";
    ZB: "a leader broadcasts before a quorum has its history", seen in "our own",
        found as "leader completeness" | "committed slots never change" | "state machine safety" | "primary integrity"
            | "correct nodes are well-formed" | "nothing acknowledged is lost", in "zab";
    Q1: "a vote is given to an older log", seen in "our own",
        found as "leader completeness";
    Q2: "a vote of an older term is counted", seen in "our own",
        found as "election safety" | "log matching";
    Q3: "a slot is delivered as soon as it is durable here", seen in "our own",
        found as "state machine safety" | "delivery in slot order, once";
    Q4: "a restarted node takes all that it wrote for committed", seen in "our own",
        found as "committed slots never change" | "state machine safety" | "leader completeness";
    Q5: "a leader opens its term with no slot of its own", seen in "our own",
        found as "liveness";
    Q6: "the journal before a snapshot is let go before the snapshot is durable", seen in "our own",
        found as "election safety" | "leader completeness" | "committed slots never change" | "correct nodes are well-formed";
    Q7: "a follower applies other bytes under a batch's name", seen in "our own",
        found as "state machine safety";
    Q8: "a follower serves a read at an index that it asked for before the read came", seen in "our own",
        found as "linearizable reads";
    P1a: "an acceptor forgets a promise on restart", seen in "our own",
        found as "promises are kept", in "paxos";
    P1b: "an acceptor forgets an accepted value on restart", seen in "our own",
        found as "promises are kept", in "paxos";
    P2: "accepting does not raise the promised ballot", seen in "Brooker 2021, cassandra PR 1327",
        found as "promises are kept" | "only one value is chosen", in "paxos";
    // Needs a proposer that counts its own promise before it is durable, and after a crash proposes another value under the
    // same ballot.
    P3: "a ballot is used before it is durable, and again after a restart", seen in "phxpaxos #145",
        found as "one value per ballot" | "only one value is chosen", in "paxos";
    P4: "a promise for an older ballot is counted for a newer one", seen in "our own",
        found as "only one value is chosen", in "paxos";
    P7: "two proposers duel for ever", seen in "Paxos Made Simple, section 2.4",
        found as "liveness", in "paxos";
    MP1a: "an acceptor forgets its promise on restart", seen in "our own",
        found as "promises are kept" | "election safety", in "multipaxos";
    MP1b: "an acceptor forgets what it accepted on restart", seen in "our own",
        found as "promises are kept" | "committed slots never change" | "state machine safety", in "multipaxos";
    MP3: "a ballot is used before it is durable, and again after a restart", seen in "phxpaxos #145",
        found as "promises are kept" | "one value per ballot" | "election safety", in "multipaxos";
    MP4: "a promise for an older ballot is counted for a newer one", seen in "our own",
        found as "only one value is chosen" | "committed slots never change" | "state machine safety", in "multipaxos";
    MPO: "an observer's acceptance is counted in a quorum", seen in "our own",
        found as "only what is chosen is learned" | "committed slots never change" | "state machine safety"
            | "nothing acknowledged is lost", in "multipaxos";
    MPC: "a follower starts an election while the leader's heartbeats queue behind its catch-up", seen in "our own",
        found as "recovery under one leader", in "multipaxos";
    MPR: "each repeated prepare brings all accepted values again, and votes queue behind them", seen in "our own",
        found as "recovery under one leader", in "multipaxos";
    P5a: "a new leader does not take the highest ballot's value of a slot", seen in "our own",
        found as "only one value is chosen" | "committed slots never change" | "state machine safety", in "multipaxos";
    P5b: "a new leader leaves holes", seen in "our own",
        found as "liveness", in "multipaxos";
    P6: "an acceptance of an older ballot is counted for a newer one", seen in "swiftpaxos #2",
        found as "log matching" | "committed slots never change" | "state machine safety"
            | "correct nodes are well-formed" | "only what is chosen is learned", in "multipaxos";
    P8: "quorums that do not meet are accepted in silence", seen in "Howard et al., Flexible Paxos, 2016",
        found as "only one value is chosen" | "committed slots never change" | "state machine safety", in "multipaxos";
    T1: "recovery takes a missing decision record for an abort, and writes none", seen in "citus #1030, #2095",
        found as "AC1" | "reported outcome", in "2pc";
    T2: "a branch in doubt is rolled back by its own timeout", seen in "atomikos #153",
        found as "AC1" | "AC4" | "reported outcome", in "2pc";
    T3: "a one-phase commit without an answer is reported as rolled back", seen in "pgjdbc #510",
        found as "reported outcome", in "2pc";
    T4: "a late abort of one transaction aborts its owner's current one", seen in "redpanda PR 2184",
        found as "AC1" | "reported outcome" | "conservation of money", in "2pc";
    T5: "recovery rolls back an implicit commit of which a branch has finished", seen in "cockroach #48301",
        found as "AC1", in "implicit";
    T6: "a repeated prepare takes its locks again after the commit", seen in "tidb #43540",
        found as "AC2", in "2pc";
    T11: "changes of one account are undone in the wrong order", seen in "seata #2186",
        found as "conservation of money" | "strict serializability", in "2pc";
    T17: "a read-only branch leaves with its vote, before the others have worked", seen in "our own",
        found as "strict serializability", in "2pc";
    SW1: "a suspected member cannot refute: it answers in the same incarnation", seen in "SWIM paper, section 4.2",
        found as "a suspected member refutes" | "all members agree again", in "swim";
    SW2: "an old message that a member is alive brings it back from the dead", seen in "SWIM paper, section 4.2",
        found as "dead members stay dead", in "swim";
    T7: "the cancel of a branch that was never tried fails", seen in "seata-go #685",
        found as "AC5", in "tcc";
    T8: "a try is accepted after its cancel", seen in "tcc-transaction #299",
        found as "AC2", in "tcc";
    T9: "a confirm leaves the branch open, and recovery confirms again", seen in "tcc-transaction #131, hmily #71",
        found as "idempotent receiver", in "tcc";
    T10: "a try that would overdraw keeps its reservation", seen in "seata #6374",
        found as "conservation of money", in "tcc";
    T12: "a timeout compensates while a step is under way", seen in "servicecomb-pack #346",
        found as "saga guarantee", in "saga";
    T13: "a saga is closed before its compensations, which its coordinator's death then loses", seen in "servicecomb-pack #635",
        found as "saga guarantee", in "saga";
    T14: "the broker never checks back on a half message", seen in "rocketmq #544",
        found as "published iff committed", in "half-message";
    T15: "a check-back leaves no tombstone, and the debit commits afterwards", seen in "rocketmq #2694",
        found as "published iff committed", in "half-message";
    T16: "the scan of the outbox skips rows below the highest closed one", seen in "eventuous #222",
        found as "at-least-once delivery", in "outbox";
    N1: "a coordinator counts itself twice", seen in "our own",
        found as "linearizability", in "nwr";
    N2: "a read merges only its first reply", seen in "our own",
        found as "linearizability", in "nwr";
    N3: "a write-back reaches R replicas, not W", seen in "our own",
        found as "linearizability", in "nwr";
    N4: "a read does not wait for its write-back", seen in "our own",
        found as "linearizability", in "nwr";
    N5: "uncommitted writes can be read", seen in "our own",
        found as "linearizability", in "nwr";
    N6: "a write is answered before the metadata service knows it", seen in "our own",
        found as "linearizability", in "nwr";
    TM1: "a majority of the weight is a quorum", seen in "our own",
        found as "certificates prove" | "prevotes come first", in "tendermint";
    TM2: "exactly two thirds of the weight are a quorum", seen in "our own",
        found as "certificates prove" | "prevotes come first", in "tendermint";
    TM3: "precommits of different rounds add up", seen in "our own",
        found as "certificates prove" | "prevotes come first", in "tendermint";
    TM4: "a repeated proposal lacks its prevotes", seen in "malachite #850",
        found as "certificates prove", in "tendermint";
    TM5: "a vote is sent before it is durable", seen in "cometbft #6031",
        found as "one vote in a step" | "locks are kept", in "tendermint";
    TM6: "locks are ignored", seen in "our own",
        found as "locks are kept", in "tendermint";
    NK1: "the last block seen wins a tie", seen in "our own",
        found as "the first block seen wins a tie", in "nakamoto";
    NK2: "a block is delivered one confirmation early", seen in "our own",
        found as "z confirmations", in "nakamoto";
    NK3: "the batches of an abandoned block are dropped", seen in "our own",
        found as "abandoned batches return", in "nakamoto";
    RG1: "concurrent inserts are ordered by arrival", seen in "our own",
        found as "the texts differ", in "rga";
    RG2: "the clock ignores merged edits", seen in "our own",
        found as "a local edit is misplaced", in "rga";
    RG3: "a deleted character is forgotten, and leaves no tombstone", seen in "our own",
        found as "the texts differ", in "rga";
    RG4: "a delete that overtakes its insert is dropped", seen in "y-crdt #582",
        found as "the texts differ", in "rga";
    RG5: "positions count bytes", seen in "our own",
        found as "a local edit is misplaced", in "rga";
    RL1: "behind relays, a frame without a body overtakes earlier ones", seen in "our own",
        found as "relays keep order";
    RL2: "a relay names itself as the origin of a frame", seen in "our own",
        found as "relays keep order";
    RL3: "only a closed connection takes a relay out of the routes", seen in "our own",
        found as "silent relays are bypassed";
    G1: "a sync of the shared log vouches for records that were written after it began", seen in "our own",
        found as "nothing acknowledged is lost" | "leader completeness" | "committed slots never change"
            | "election safety";
    // Only a restart shows it: a group then has no snapshot to begin with, or has lost its term and its slots.
    G2: "the shared log is truncated at one group's snapshot, although others need earlier records", seen in "our own",
        found as "correct nodes are well-formed" | "leader completeness" | "election safety";
    B1: "a follower's burst goes on across a lost, repeated or overtaken frame", seen in "our own",
        found as "log matching" | "committed slots never change";
    B2: "batches that are applied together count as one command each", seen in "our own",
        found as "state machine safety";
}

/// The bug that is switched on in this node, if any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Switch(#[cfg(feature = "mutants")] Option<Mutant>);

impl Switch {
    /// Switches `mutant` on.
    #[cfg(feature = "mutants")]
    pub const fn on(mutant: Mutant) -> Self {
        Self(Some(mutant))
    }

    /// Returns whether `mutant` is switched on.
    #[cfg(feature = "mutants")]
    #[inline]
    pub fn is(self, mutant: Mutant) -> bool {
        self.0 == Some(mutant)
    }

    /// Returns `false`: no bug exists without the feature `mutants`.
    #[cfg(not(feature = "mutants"))]
    #[inline]
    pub const fn is(self, _: Mutant) -> bool {
        false
    }
}
