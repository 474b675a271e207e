//! The rules of SWIM (Das, Gupta, Motivala, 2002), section by section.

use bytes::Bytes;
use quorumbench_protocols::gossip::message::Message as Addressed;
use quorumbench_protocols::swim::Status::{Alive, Dead, Suspect};
use quorumbench_protocols::swim::message::{self, Message};
use quorumbench_protocols::swim::{Event, Status, Swim, SwimConfig, SwimExtensions, Update};
use quorumbench_protocols::{Frame, Head, Input, Nanos, NodeId, Outbox, Payload};

const SECOND: u64 = 1_000_000_000;
const PING: Message = Message::Ping { probe: 1, origin: NodeId(1) };

fn node(id: NodeId, nodes: u32) -> Swim {
    Swim::new(SwimConfig::new(id, nodes), SwimExtensions::default(), 7)
}

fn step(node: &mut Swim, now: Nanos, input: Input<'_>) -> Vec<Frame> {
    let mut out = Outbox::default();
    node.step(now, input, &mut out).expect("a correct input");
    out.transmits.into_iter().map(|said| Frame { head: said.head, body: said.body }).collect()
}

fn wake(node: &mut Swim) -> Vec<Frame> {
    step(node, node.deadline(), Input::Timeout)
}

fn to(frame: &Frame) -> NodeId {
    Addressed::recipient(&frame.head)
}

/// Returns the answer of a frame's recipient, a new node among `nodes`.
fn answer(frame: &Frame, nodes: u32) -> Frame {
    step(&mut node(to(frame), nodes), Nanos::ZERO, Input::Frame(frame)).remove(0)
}

fn update(member: u32, status: Status, incarnation: u32) -> Update {
    Update { member: NodeId(member), status, incarnation }
}

/// Builds a frame from node 1 to node 0.
fn frame(message: Message, body: Payload) -> Frame {
    Frame { head: Head { body_len: body.len() as u32, ..message.head(NodeId(1), NodeId(0)) }, body }
}

/// Pings node 0 with these updates, and returns those on its ack.
fn tell(node: &mut Swim, updates: &[Update]) -> Vec<Update> {
    let acks = step(node, Nanos::ZERO, Input::Frame(&frame(PING, message::body(updates))));
    acks.iter().flat_map(|ack| message::updates(&ack.body)).collect()
}

/// Runs a period in which the target answers, and returns the target.
fn answered_period(node: &mut Swim) -> u32 {
    let now = node.deadline();
    let target = to(&wake(node)[0]);
    let ack = frame(Message::Ack { probe: node.periods(), origin: NodeId(0) }, Payload::EMPTY);
    step(node, now, Input::Frame(&ack));
    target.0
}

#[test]
fn section_3_1_an_indirect_ack_saves_a_member_whose_ping_was_lost() {
    let mut prober = node(NodeId(0), 5);
    let target = to(&wake(&mut prober)[0]);
    let requests = wake(&mut prober);
    let mut involved: Vec<_> = requests.iter().map(to).chain([target]).collect();
    involved.sort();
    assert_eq!(involved, [1, 2, 3, 4].map(NodeId));
    let ping = answer(&requests[0], 5);
    assert_eq!(to(&ping), target);
    step(&mut prober, Nanos(SECOND / 2), Input::Frame(&answer(&answer(&ping, 5), 5)));
    wake(&mut prober);
    assert_eq!((prober.periods(), prober.events()), (2, &[][..]));
}

#[test]
fn section_3_1_an_ack_of_an_earlier_period_does_not_count() {
    let mut prober = node(NodeId(0), 2);
    let late = answer(&wake(&mut prober)[0], 2);
    step(&mut prober, Nanos(SECOND), Input::Timeout);
    step(&mut prober, Nanos(SECOND), Input::Frame(&late));
    step(&mut prober, Nanos(2 * SECOND), Input::Timeout);
    assert_eq!(prober.events(), [Event::ProbeFailed(NodeId(1))]);
}

#[test]
fn section_4_1_updates_sent_less_often_go_first_and_none_goes_for_ever() {
    let mut node = Swim::new(
        SwimConfig { piggyback: 1, transmissions: 2, ..SwimConfig::new(NodeId(0), 5) },
        SwimExtensions::default(),
        1,
    );
    let [old, new] = [2, 3].map(|member| update(member, Dead, 0));
    let sent: Vec<_> = (0..5).map(|_| tell(&mut node, &[old, new])).collect();
    assert_eq!(sent, [vec![new], vec![old], vec![new], vec![old], vec![]]);
}

#[test]
fn section_4_2_updates_override_each_other_in_one_order() {
    let order = [(Alive, 0), (Suspect, 0), (Alive, 1), (Suspect, 1), (Dead, 0)];
    let order = order.map(|(status, incarnation)| update(2, status, incarnation));
    for (new_rank, new) in order.into_iter().enumerate() {
        for (known_rank, known) in order.into_iter().enumerate() {
            assert_eq!(new.overrides(known), new_rank > known_rank, "{new:?} over {known:?}");
        }
    }
}

#[test]
fn section_4_2_a_member_refutes_a_suspicion_and_leaves_at_its_death() {
    let mut node = node(NodeId(0), 3);
    assert_eq!(tell(&mut node, &[update(0, Suspect, 0)]), [update(0, Alive, 1)]);
    assert_eq!(tell(&mut node, &[update(0, Suspect, 0)]), [update(0, Alive, 1)]);
    assert_eq!(tell(&mut node, &[update(0, Dead, 0)]), []);
    assert_eq!(node.deadline(), Nanos::NEVER);
}

#[test]
fn section_4_2_only_an_unrefuted_suspicion_ends_in_death() {
    let mut node = node(NodeId(0), 4);
    tell(&mut node, &[update(2, Suspect, 0), update(3, Suspect, 0), update(3, Alive, 1)]);
    for _ in 0..=15 {
        assert_eq!(node.status(NodeId(2)), Suspect);
        answered_period(&mut node);
    }
    assert_eq!([2, 3].map(|member| node.status(NodeId(member))), [Dead, Alive]);
    assert!((0..10).all(|_| answered_period(&mut node) != 2));
}

#[test]
fn section_4_3_each_pass_pings_every_member_once_in_a_new_order() {
    for nodes in [2, 3, 4, 5, 16, 17, 100] {
        let mut node = node(NodeId(0), nodes);
        let passes = [(); 2].map(|()| (1..nodes).map(|_| answered_period(&mut node)).collect::<Vec<_>>());
        assert!(nodes < 16 || passes[0] != passes[1]);
        for mut pass in passes {
            pass.sort_unstable();
            assert!(pass.into_iter().eq(1..nodes), "{nodes}");
        }
    }
}

#[test]
fn a_malformed_frame_changes_nothing() {
    let after_a_death = |wrong| frame(PING, message::body(&[update(2, Dead, 0), wrong]));
    let request = |target| frame(Message::PingReq { probe: 1, target: NodeId(target) }, Payload::EMPTY);
    for (frame, what) in [
        (after_a_death(update(3, Dead, 0)), "an update names a node that is not a member"),
        (after_a_death(update(0, Suspect, 1)), "an update has a higher incarnation number of this node than its own"),
        (request(3), "the probed node is not a member"),
        (request(0), "the probed node is the receiver itself"),
        (frame(PING, Bytes::from_static(&[3; 8]).into()), "an update has an unknown status"),
        (frame(PING, Bytes::from_static(&[0; 9]).into()), "the body ends within an update"),
    ] {
        let mut node = node(NodeId(0), 3);
        let refused = node.step(Nanos::ZERO, Input::Frame(&frame), &mut Outbox::default());
        assert_eq!((refused.map_err(|error| error.what), node.status(NodeId(2))), (Err(what), Alive));
    }
}
