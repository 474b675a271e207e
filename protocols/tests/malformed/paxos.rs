//! Hostile frames for basic Paxos.

use quorumbench_protocols::paxos::message::{Chosen, Promise, Proposal, Refuse};
use quorumbench_protocols::paxos::{self, Ballot, Paxos};

use super::*;

/// Nodes in every state: with a decided slot, with a promise, an acceptance or a proposal in the next one, behind the
/// others, and at either end of a snapshot's transfer.
fn paxi() -> Vec<fn() -> Victim<Paxos>> {
    fn decided() -> Cluster<Paxos> {
        let mut cluster = Cluster::new(3);
        cluster.submit(0, &["one"]);
        cluster.settle();
        cluster
    }
    fn preparing() -> Cluster<Paxos> {
        let mut cluster = decided();
        cluster.submit(0, &["two"]);
        cluster.deliver(|_, to| to == NodeId(1));
        cluster
    }
    fn accepting() -> Cluster<Paxos> {
        let mut cluster = preparing();
        cluster.deliver(|_, to| to == NodeId(0));
        cluster.deliver(|_, to| to == NodeId(1));
        cluster
    }
    /// A transfer from n0 to n2 that is half done.
    fn sending_a_snapshot() -> Cluster<Paxos> {
        let mut cluster = left_behind(Cluster::with(3, |config| (config.window, config.chunk) = (1, 8)), 0, 2);
        cluster.heal();
        cluster.submit(2, &["late"]);
        cluster.deliver(|_, to| to == NodeId(0));
        cluster.deliver(|_, to| to == NodeId(2));
        cluster.deliver(|_, to| to == NodeId(0));
        cluster.deliver(|_, to| to == NodeId(2));
        cluster
    }
    vec![
        || Victim::of(Cluster::new(3), 0),
        || Victim::of(Cluster::new(1), 0),
        || Victim::of(decided(), 1),
        || Victim::of(preparing(), 0),
        || Victim::of(preparing(), 1),
        || Victim::of(accepting(), 0),
        || Victim::of(accepting(), 1),
        || Victim::of(sending_a_snapshot(), 0),
        || Victim::of(sending_a_snapshot(), 2),
    ]
}

#[test]
fn paxos_survives_arbitrary_frames() {
    for make in paxi() {
        attack(make);
    }
}

#[test]
#[ignore = "long"]
fn paxos_survives_every_number_in_every_word() {
    let (slot, ballot) = (Slot(2), Ballot { round: 1, node: NodeId(0) });
    let proposal = Proposal { slot, ballot };
    let heads = [
        paxos::message::Message::Prepare(proposal),
        paxos::message::Message::Promise(Promise { slot, ballot, accepted: None }),
        paxos::message::Message::Refuse(Refuse { slot, ballot, promised: ballot.next_of(NodeId(1)) }),
        paxos::message::Message::Accept(proposal),
        paxos::message::Message::Accepted(proposal),
        paxos::message::Message::Chosen(Chosen { slot, ballot, durable: Slot(1) }),
        paxos::message::Message::Ask(slot),
        paxos::message::Message::Learn(proposal),
        paxos::message::Message::Received { slot, offset: 8 },
    ]
    .map(|message| message.head());
    for make in paxi() {
        nudge(make, &heads);
    }
}

#[test]
fn paxos_refuses_what_no_peer_says() {
    let mut cluster = Cluster::<Paxos>::new(3);
    cluster.submit(0, &["one"]);
    cluster.settle();
    let mut node = Victim::of(cluster, 1);
    let (slot, ballot) = (Slot(2), Ballot { round: 1, node: NodeId(0) });
    let good = Head { from: NodeId(0), ..paxos::message::Message::Prepare(Proposal { slot, ballot }).head() };
    node.refuses(Head { group: 1, ..good }, "the frame belongs to another group");
    node.refuses(Head { from: NodeId(1), ..good }, "the sender is not a peer");
    node.refuses(Head { from: NodeId(3), ..good }, "the sender is not a peer");
    node.refuses(Head { from: NodeId(2), ..good }, "the ballot is zero, or does not belong to the sender");
    node.refuses(Head { kind: 0x80, ..good }, "not a message of Paxos");
    node.refuses(Head { flags: 1, ..good }, "unknown flags");
    node.refuses(Head { body_len: 1, ..good }, "the body's length differs from the length in the header");
    node.refuses(Head { words: [2, 256, 0, 0, 0, 1], ..good }, "unused words of the header are set");
    node.refuses(Head { words: [2, u64::MAX - 255, 0, 0, 0, 0], ..good }, "a number is out of range");
    node.refuses(Head { words: [0, 256, 0, 0, 0, 0], ..good }, "the slot is zero");
    let answer = paxos::message::Message::Accepted(Proposal { slot, ballot });
    node.refuses(Head { from: NodeId(0), ..answer.head() }, "the response is for another node's ballot");
    assert_eq!(node.hit(&Frame { head: good, body: Payload::EMPTY }), None);
}
