//! Rumors backed up by anti-entropy (Demers et al. 1987, section 1.5), and partners that cannot know a rumor from this node.

use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::gossip::{
    Backup, Gossip, GossipConfig, Interest, Mongering, Partners, Pulls, Stop, Style, Toss,
};
use quorumbench_protocols::{Frame, Input, Nanos, NodeId, Outbox, Payload, Slot};

/// Rules by which a rumor is pushed in `k` cycles.
fn config(id: u32, nodes: u32, k: u64) -> GossipConfig {
    let mongering = Mongering {
        interest: Interest::Blind,
        stop: Stop::Counter,
        k,
        reset: true,
        pulls: Pulls::Together,
        toss: Toss::After,
        minimize: false,
    };
    GossipConfig { style: Style::Rumor(mongering), first_cycle: Nanos(1), ..GossipConfig::new(NodeId(id), nodes) }
}

fn step(node: &mut Gossip, now: Nanos, input: Input<'_>) -> Vec<Frame> {
    let mut out = Outbox::default();
    node.step(now, input, &mut out).expect("a correct input");
    out.transmits.into_iter().map(|said| Frame { head: said.head, body: said.body }).collect()
}

fn turn(node: &mut Gossip) -> Vec<Frame> {
    step(node, node.deadline(), Input::Timeout)
}

#[test]
fn section_1_5_anti_entropy_repairs_both_ways_when_the_rumor_is_over() {
    for (initiator, redistributes) in [(0, false), (1, false), (0, true), (1, true)] {
        let mut nodes =
            [0, 1].map(|id| Gossip::new(config(id, 2, 1), 1).with_backup(Backup { every: 1, redistributes }));
        step(&mut nodes[0], Nanos::ZERO, Input::Submit(&Payload::EMPTY));
        // All messages of the rumor's only cycle are lost, and the other node begins anew.
        let lost_at = nodes[0].deadline();
        turn(&mut nodes[0]);
        nodes[1].restart(lost_at, 2);
        let now = nodes[initiator].deadline();
        let mut frames = turn(&mut nodes[initiator]);
        while let Some(frame) = frames.pop() {
            frames.extend(step(&mut nodes[Message::recipient(&frame.head).0 as usize], now, Input::Frame(&frame)));
        }
        assert!(nodes[1].knows(Slot(1)));
        assert_eq!(nodes.map(|node| node.spreads()), [false, redistributes]);
    }
}

#[test]
fn section_1_5_a_backup_sends_one_digest_every_few_cycles() {
    let mut node = Gossip::new(config(0, 9, 1), 1).with_backup(Backup { every: 3, redistributes: false });
    assert_eq!([(); 6].map(|()| turn(&mut node).len()), [0, 0, 1, 0, 0, 1]);
}

#[test]
fn partners_exclude_the_sender_and_earlier_partners_together() {
    for seed in 0..20 {
        let mut node = Gossip::new(GossipConfig { partners: Partners::NotSenderNorSent, ..config(0, 5, 9) }, seed);
        let head = Message::Rumor { number: Slot(2), is_answer: false }.head(NodeId(1), NodeId(0));
        step(&mut node, Nanos::ZERO, Input::Frame(&Frame { head, body: Payload::EMPTY }));
        let mut partners = [(); 3].map(|()| Message::recipient(&turn(&mut node)[0].head).0);
        partners.sort_unstable();
        assert_eq!(partners, [2, 3, 4]);
        assert_eq!(turn(&mut node).len(), 1, "then any other will do");
    }
}
