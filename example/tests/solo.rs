//! The smallest protocol, as its page shows it.

use std::collections::VecDeque;

use quorumbench::protocols::{
    Config, Delivery, DeliveryKind, Head, Input, Lsn, Malformed, Nanos, NodeId, Outbox, Payload, Protocol, Record, Slot,
};

struct Solo {
    config: Config,
    /// The batches after the last one delivered. A record's number is its slot.
    batches: VecDeque<Payload>,
    delivered: u64,
    durable: u64,
}

impl Protocol for Solo {
    const SNAPSHOT_RECORD: Option<u8> = None;

    fn new(config: &Config, _seed: u64) -> Self {
        Self { config: config.clone(), batches: VecDeque::new(), delivered: 0, durable: 0 }
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        let batches = records.iter().map(|record| record.body.clone()).collect();
        Ok(Self { batches, durable: records.len() as u64, ..Self::new(config, seed) })
    }

    fn step(&mut self, _now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        match input {
            Input::Submit(batch) => {
                self.batches.push_back(batch.clone());
                let lsn = Lsn(self.delivered + self.batches.len() as u64);
                let head = Head { kind: 1, body_len: batch.len() as u32, group: self.config.group, ..Head::default() };
                out.records.push(Record { lsn, head, body: batch.clone() });
            }
            Input::Durable(lsn) => self.durable = lsn.0,
            _ => {}
        }
        Ok(())
    }

    fn flush(&mut self, _now: Nanos, out: &mut Outbox) {
        for body in self.batches.drain(..(self.durable - self.delivered) as usize) {
            self.delivered += 1;
            out.deliveries.push(Delivery { slot: Slot(self.delivered), kind: DeliveryKind::Batch, body });
        }
    }

    fn deadline(&self) -> Nanos {
        if self.delivered < self.durable { Nanos::ZERO } else { Nanos::NEVER }
    }

    fn room(&self) -> usize {
        self.config.window.saturating_sub(self.batches.len())
    }

    fn leader(&self) -> Option<NodeId> {
        Some(self.config.id)
    }
}

#[test]
fn a_batch_is_delivered_once_it_is_durable_and_again_after_a_restart() {
    let config = Config::new(NodeId(0), 1);
    let mut out = Outbox::default();
    let mut node = Solo::new(&config, 1);
    node.step(Nanos::ZERO, Input::Submit(&Payload::EMPTY), &mut out).expect("no frame");
    node.flush(Nanos::ZERO, &mut out);
    assert_eq!((out.records.len(), out.deliveries.len()), (1, 0));
    node.step(Nanos::ZERO, Input::Durable(Lsn(1)), &mut out).expect("no frame");
    node.flush(Nanos::ZERO, &mut out);
    Solo::recover(&config, 1, &out.records).expect("its own").flush(Nanos::ZERO, &mut out);
    assert_eq!(out.deliveries.iter().map(|delivery| delivery.slot).collect::<Vec<_>>(), [Slot(1); 2]);
}

#[test]
fn the_page_shows_this_protocol_and_the_examples_main() {
    let page = include_str!("../../docs/systems/own-protocol.md");
    for source in [include_str!("solo.rs"), include_str!("../src/main.rs")] {
        let (_, code) = source.split_once("\n\n").expect("a first comment");
        assert!(page.contains(code.split("\n#[test]").next().unwrap_or_default()), "{code}");
    }
}
