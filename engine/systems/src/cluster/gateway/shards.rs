//! Times a client's waits for each shard of a sharded cluster. While the other shards serve, the client itself sees no downtime.

use bytes::BytesMut;
use quorumbench_node::measure::{Stream, Wait};
use quorumbench_protocols::{Nanos, NodeId};

use super::meter::{MemberMeter, MemberStream};
use crate::adapter::topology::slot_of;
use crate::described::encoding::put_key;

pub(super) struct ShardMeter {
    /// The shard of each slot at the start of the point. A failover moves all slots of a shard together.
    shards: Vec<usize>,
    /// The meters of the writes and of the reads, in which each shard counts as an endpoint.
    meters: [MemberMeter; 2],
    /// Buffer for a key.
    key: BytesMut,
}

impl ShardMeter {
    /// Takes the shard of each slot. Returns `None` unless there are several.
    pub(super) fn new(shards: Vec<usize>) -> Option<Self> {
        let count = 1 + shards.iter().copied().max().filter(|&last| last > 0)?;
        Some(Self { shards, meters: [MemberMeter::new(count), MemberMeter::new(count)], key: BytesMut::new() })
    }

    pub(super) fn route(&mut self, sequence: u64, path: &str, is_read: bool, now: Nanos) {
        self.key.clear();
        put_key(&mut self.key, path);
        let endpoint = self.shards[usize::from(slot_of(&self.key))];
        self.meters[usize::from(is_read)].route(sequence, MemberStream { endpoint, is_read }, now);
    }

    pub(super) fn succeed(&mut self, sequence: u64, now: Nanos) {
        self.meters.iter_mut().for_each(|meter| meter.succeed(sequence, now));
    }

    pub(super) fn give_up_below(&mut self, sequence: u64, now: Nanos) {
        self.meters.iter_mut().for_each(|meter| meter.give_up_below(sequence, now));
    }

    /// Ends all waits, and returns the long ones.
    pub(super) fn finish(self, client: NodeId, now: Nanos) -> Vec<Wait> {
        let mut waits = Vec::new();
        for (mut meter, reads) in self.meters.into_iter().zip([false, true]) {
            let stream = Stream { client: client.0, group: 0, reads };
            waits.extend(meter.finish(now).waits.into_iter().map(|wait| Wait { stream, during: wait.during }));
        }
        waits
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::topology::SLOTS;

    #[test]
    fn a_shard_is_down_although_the_others_serve() {
        let ms = |at: u64| Nanos(at * 1_000_000);
        let shards = (0..SLOTS).map(|slot| usize::from(slot == slot_of(b"down"))).collect();
        let mut meter = ShardMeter::new(shards).expect("two shards");
        meter.route(0, "/down", false, ms(0));
        for sequence in 1..900 {
            meter.route(sequence, "/up", false, ms(sequence));
            meter.succeed(sequence, ms(sequence + 1));
        }
        meter.succeed(0, ms(1000));
        let waits = meter.finish(NodeId(9), ms(2000));
        assert_eq!(waits.into_iter().map(|wait| wait.during).collect::<Vec<_>>(), [ms(0)..ms(1000)]);
    }
}
