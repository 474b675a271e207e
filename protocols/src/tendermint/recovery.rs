//! The records of snapshots, and the replay of all records after a crash.

use super::height::Height;
use super::message::{Kind, Message};
use super::{Block, Cryptography, Tendermint};
use crate::io::{Outbox, Record, Snapshot};
use crate::wire::{Lsn, Malformed, Payload, Slot, reject};

impl<C: Cryptography> Tendermint<C> {
    pub(super) fn take_snapshot(&mut self, slot: Slot, body: &Payload, out: &mut Outbox) {
        let fits = u32::try_from(body.len()).is_ok_and(|bytes| bytes > 0);
        if let Some(stamp) = self.ledger.height_after(slot).filter(|_| fits) {
            self.record_snapshot(Snapshot { slot, stamp, body: body.clone() }, out);
        }
    }

    /// Records a snapshot and all that follows it, so that earlier records can be released. Returns its record.
    pub(super) fn record_snapshot(&mut self, snapshot: Snapshot, out: &mut Outbox) -> Lsn {
        let head = self.site.head(Kind::Snapshot as u8, [snapshot.slot.0, snapshot.stamp, 0, 0, 0, 0]);
        let from = self.journal.record_other(head, snapshot.body.clone(), out);
        let decisions =
            self.ledger.from(snapshot.stamp).into_iter().flatten().map(|decision| decision.encode(self.site));
        for (head, body) in decisions.chain(self.height.records.iter().cloned()) {
            self.journal.record_other(head, body, out);
        }
        self.ledger.keep(snapshot, Some([from, self.journal.last()]));
        from
    }

    /// Replays a record, whose signatures were verified before it was written. One that is repeated changes nothing.
    pub(super) fn replay(&mut self, record: &Record) -> Result<(), Malformed> {
        self.journal.continues(record, Kind::Snapshot as u8)?;
        let replayed = if record.head.kind == Kind::Snapshot as u8 {
            self.replay_snapshot(record)
        } else {
            self.replay_message(record)
        };
        replayed.map_err(|what| Malformed { kind: record.head.kind, what })?;
        self.journal.replay(record.lsn, Slot(self.height.number - 1));
        Ok(())
    }

    fn replay_snapshot(&mut self, record: &Record) -> Result<(), &'static str> {
        let [slot, stamp, ..] = record.head.words;
        reject(slot == 0 || stamp == 0, "the snapshot covers no slot")?;
        if stamp > self.height.number {
            self.height = Height::new(stamp);
        }
        self.ledger.keep(Snapshot { slot: Slot(slot), stamp, body: record.body.clone() }, None);
        Ok(())
    }

    fn replay_message(&mut self, Record { head, body, .. }: &Record) -> Result<(), &'static str> {
        let message = Message::read(head, body, self.site.replicas())?;
        reject(message.height > self.height.number, "the record's height is out of order")?;
        if message.height < self.height.number
            || self
                .height
                .records
                .iter()
                .any(|(other, same)| other.words == head.words && other.kind == head.kind && same == body)
        {
            return Ok(());
        }
        let first = *message.votes.first().ok_or("the record has no vote")?;
        let height = &mut self.height;
        message.votes.iter().for_each(|&vote| _ = height.add(vote));
        match (message.kind, message.batches) {
            (Kind::Status, None) => height.enter(u32::try_from(message.detail).map_err(|_| "there is no such round")?),
            (Kind::Vote, None) => height.step = first.kind(),
            (Kind::Lock, Some(batches)) => {
                height.locked = Some((first.round(), first.block));
                height.valid = Some((Block { id: first.block, batches }, message.votes));
            }
            (Kind::Decided, batches) => {
                let locked =
                    height.valid.take().filter(|(block, _)| block.id == first.block).map(|(block, _)| block.batches);
                let batches = batches.or(locked).ok_or("the decided block was never recorded")?;
                self.pool.on_delivered(&batches, &mut Outbox::default());
                self.ledger.append(Message { batches: Some(batches), ..message });
                self.height = Height::new(message.height + 1);
                return Ok(());
            }
            _ => return Err("not a record of Tendermint"),
        }
        height.records.push((*head, body.clone()));
        Ok(())
    }
}
