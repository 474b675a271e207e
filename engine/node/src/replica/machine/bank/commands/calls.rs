//! Calls and replies in the bytes that `postcard` gives them, written and read without `serde`, which takes several times
//! as long.

use bytes::BytesMut;
use quorumbench_protocols::commit::{
    Access, Call, Command, Members, Outcome, Part, Reason, Reply, Row, Scope, Side, TxnId,
};

use super::{MAX_COMMAND_BYTES, MAX_RESULT_BYTES};

/// Appends a [`BankCommand::Call`](super::BankCommand::Call).
#[inline(always)]
pub(super) fn write_call(call: &Call, out: &mut BytesMut) {
    let mut encoder = Encoder::new::<MAX_COMMAND_BYTES>(out);
    encoder.byte(CALL).txn(call.txn).unsigned(call.settled);
    match call.command {
        Command::Ask(part) => encoder.byte(0).part(part),
        Command::Apply(part) => encoder.byte(1).part(part),
        Command::Work(part, scope) => encoder.byte(2).part(part).scope(scope),
        Command::WorkAndPrepare(part, scope) => encoder.byte(3).part(part).scope(scope),
        Command::Prepare => encoder.byte(4),
        Command::CommitOnePhase => encoder.byte(5),
        Command::Decide(outcome) => encoder.byte(6).byte(outcome as u8),
        Command::Finish(outcome) => encoder.byte(7).byte(outcome as u8),
        Command::Bar => encoder.byte(8),
        Command::Try(part, scope) => encoder.byte(9).part(part).scope(scope),
        Command::Open(row, None) => encoder.byte(10).row(row).byte(0),
        Command::Open(row, Some(side)) => encoder.byte(10).row(row).byte(1).byte(side as u8),
        Command::Mark => encoder.byte(11),
        Command::Undo(part) => encoder.byte(12).part(part),
        Command::Close(outcome) => encoder.byte(13).byte(outcome as u8),
    };
    let end = encoder.end;
    out.truncate(end);
}

/// Reads a [`BankCommand::Call`](super::BankCommand::Call); `None` for any other bytes.
#[inline(always)]
pub fn read_call(bytes: &[u8]) -> Option<Call> {
    let mut decoder = Decoder(bytes.strip_prefix(&[CALL])?);
    let txn = decoder.txn()?;
    let settled = decoder.unsigned()?;
    let command = match decoder.byte()? {
        0 => Command::Ask(decoder.part()?),
        1 => Command::Apply(decoder.part()?),
        2 => Command::Work(decoder.part()?, decoder.scope()?),
        3 => Command::WorkAndPrepare(decoder.part()?, decoder.scope()?),
        4 => Command::Prepare,
        5 => Command::CommitOnePhase,
        6 => Command::Decide(decoder.one_of(&OUTCOMES)?),
        7 => Command::Finish(decoder.one_of(&OUTCOMES)?),
        8 => Command::Bar,
        9 => Command::Try(decoder.part()?, decoder.scope()?),
        10 => Command::Open(decoder.row()?, if decoder.flag()? { Some(decoder.one_of(&SIDES)?) } else { None }),
        11 => Command::Mark,
        12 => Command::Undo(decoder.part()?),
        13 => Command::Close(decoder.one_of(&OUTCOMES)?),
        _ => return None,
    };
    Some(Call { txn, settled, command })
}

/// Appends a [`BankResult::Reply`](super::BankResult::Reply).
#[inline(always)]
pub(crate) fn write_reply(txn: TxnId, reply: Reply, out: &mut BytesMut) {
    let mut encoder = Encoder::new::<MAX_RESULT_BYTES>(out);
    encoder.byte(REPLY).txn(txn);
    match reply {
        Reply::Able => encoder.byte(0),
        Reply::Worked(sum) => encoder.byte(1).signed(sum),
        Reply::Prepared(sum) => encoder.byte(2).signed(sum),
        Reply::ReadOnly(sum) => encoder.byte(3).signed(sum),
        Reply::Applied(sum) => encoder.byte(4).signed(sum),
        Reply::Refused(reason) => encoder.byte(5).byte(reason as u8),
        Reply::Decided(outcome) => encoder.byte(6).byte(outcome as u8),
        Reply::Finished(outcome) => encoder.byte(7).byte(outcome as u8),
        Reply::Forgotten => encoder.byte(8),
        Reply::Opened(is_first) => encoder.byte(9).byte(is_first.into()),
        Reply::Marked => encoder.byte(10),
        Reply::Undone(is_first) => encoder.byte(11).byte(is_first.into()),
        Reply::Closed(is_first) => encoder.byte(12).byte(is_first.into()),
    };
    let end = encoder.end;
    out.truncate(end);
}

/// Takes a [`BankResult::Reply`](super::BankResult::Reply) from the front of `bytes`. Leaves any other bytes as they are.
#[inline(always)]
pub fn take_reply(bytes: &mut &[u8]) -> Option<(TxnId, Reply)> {
    let mut decoder = Decoder(bytes.strip_prefix(&[REPLY])?);
    let txn = decoder.txn()?;
    let reply = match decoder.byte()? {
        0 => Reply::Able,
        1 => Reply::Worked(decoder.signed()?),
        2 => Reply::Prepared(decoder.signed()?),
        3 => Reply::ReadOnly(decoder.signed()?),
        4 => Reply::Applied(decoder.signed()?),
        5 => Reply::Refused(decoder.one_of(&REASONS)?),
        6 => Reply::Decided(decoder.one_of(&OUTCOMES)?),
        7 => Reply::Finished(decoder.one_of(&OUTCOMES)?),
        8 => Reply::Forgotten,
        9 => Reply::Opened(decoder.flag()?),
        10 => Reply::Marked,
        11 => Reply::Undone(decoder.flag()?),
        12 => Reply::Closed(decoder.flag()?),
        _ => return None,
    };
    *bytes = decoder.0;
    Some((txn, reply))
}

/// Writes values in place, into room at the end of a buffer.
struct Encoder<'a> {
    bytes: &'a mut [u8],
    /// The end of the last value.
    end: usize,
}

impl<'a> Encoder<'a> {
    /// Appends `ROOM` bytes. The caller truncates those that stay unused.
    #[inline(always)]
    fn new<const ROOM: usize>(out: &'a mut BytesMut) -> Self {
        let end = out.len();
        out.extend_from_slice(&[0; ROOM]);
        Self { bytes: out, end }
    }

    #[inline(always)]
    fn txn(&mut self, txn: TxnId) -> &mut Self {
        self.unsigned(txn.owner.into()).unsigned(txn.number)
    }

    #[inline(always)]
    fn part(&mut self, Part(first, second): Part) -> &mut Self {
        self.access(first);
        match second {
            None => self.byte(0),
            Some(second) => self.byte(1).access(second),
        }
    }

    #[inline(always)]
    fn access(&mut self, access: Access) -> &mut Self {
        self.unsigned(access.account.into()).signed(access.change.into())
    }

    #[inline(always)]
    fn scope(&mut self, scope: Scope) -> &mut Self {
        self.unsigned(scope.members.bits()).unsigned(scope.decider.into()).unsigned(scope.began_ns)
    }

    #[inline(always)]
    fn row(&mut self, row: Row) -> &mut Self {
        self.unsigned(row.members.bits()).unsigned(row.payer.into());
        self.access(row.debit).access(row.credit).unsigned(row.began_ns)
    }

    /// Writes the zigzag form, in which the lowest bit is the sign.
    #[inline(always)]
    fn signed(&mut self, value: i64) -> &mut Self {
        self.unsigned(((value << 1) ^ (value >> 63)).cast_unsigned())
    }

    /// Writes seven bits a byte, the lowest first.
    #[inline(always)]
    fn unsigned(&mut self, mut value: u64) -> &mut Self {
        while value >= MORE.into() {
            self.byte(value as u8 | MORE);
            value >>= 7;
        }
        self.byte(value as u8)
    }

    #[inline(always)]
    fn byte(&mut self, byte: u8) -> &mut Self {
        self.bytes[self.end] = byte;
        self.end += 1;
        self
    }
}

/// Reads what an [`Encoder`] wrote.
struct Decoder<'a>(&'a [u8]);

impl Decoder<'_> {
    #[inline(always)]
    fn txn(&mut self) -> Option<TxnId> {
        Some(TxnId { owner: self.unsigned()?.try_into().ok()?, number: self.unsigned()? })
    }

    #[inline(always)]
    fn part(&mut self) -> Option<Part> {
        let first = self.access()?;
        let has_second = self.flag()?;
        Some(Part(first, if has_second { Some(self.access()?) } else { None }))
    }

    #[inline(always)]
    fn access(&mut self) -> Option<Access> {
        Some(Access { account: self.unsigned()?.try_into().ok()?, change: self.signed()?.try_into().ok()? })
    }

    #[inline(always)]
    fn scope(&mut self) -> Option<Scope> {
        let members = Members::from_bits(self.unsigned()?);
        Some(Scope { members, decider: self.unsigned()?.try_into().ok()?, began_ns: self.unsigned()? })
    }

    #[inline(always)]
    fn row(&mut self) -> Option<Row> {
        let members = Members::from_bits(self.unsigned()?);
        Some(Row::new(members, self.unsigned()?.try_into().ok()?, self.access()?, self.access()?, self.unsigned()?))
    }

    #[inline(always)]
    fn flag(&mut self) -> Option<bool> {
        self.one_of(&[false, true])
    }

    #[inline(always)]
    fn one_of<T: Copy>(&mut self, variants: &[T]) -> Option<T> {
        variants.get(usize::from(self.byte()?)).copied()
    }

    #[inline(always)]
    fn signed(&mut self) -> Option<i64> {
        let zigzag = self.unsigned()?;
        Some((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
    }

    #[inline(always)]
    fn unsigned(&mut self) -> Option<u64> {
        let mut value = 0;
        for group in 0..9 {
            let byte = self.byte()?;
            value |= u64::from(byte & !MORE) << (7 * group);
            if byte < MORE {
                return Some(value);
            }
        }
        Some(value | self.one_of(&[0, 1 << 63])?)
    }

    #[inline(always)]
    fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }
}

/// The first byte of a call, and of a reply.
const CALL: u8 = 0;
const REPLY: u8 = 0;
/// The bit that is set in each byte of a number but its last.
const MORE: u8 = 0x80;
const OUTCOMES: [Outcome; 2] = [Outcome::Commit, Outcome::Abort];
const SIDES: [Side; 2] = [Side::Debit, Side::Credit];
const REASONS: [Reason; 5] = [Reason::Conflict, Reason::Funds, Reason::Barred, Reason::Timeout, Reason::Rollback];

#[cfg(test)]
mod tests {
    use super::super::{BankCommand, BankResult};
    use super::*;

    /// Returns the numbers on both sides of each power of two.
    fn numbers() -> impl Iterator<Item = u64> {
        (0..64).flat_map(|bits| [(1 << bits) - 1, 1 << bits, u64::MAX << bits])
    }

    #[test]
    fn every_call_has_the_bytes_of_postcard() {
        for number in numbers() {
            let txn = TxnId { owner: number as u32, number: !number };
            let one = Part::one(!number as u32, number as i32);
            let two = one.and(number as u32, !number as i32);
            let scope = Scope { members: Members::from_bits(number), decider: number as u16 % 64, began_ns: !number };
            let work = [Command::Work(one, scope), Command::WorkAndPrepare(two, scope), Command::Try(two, scope)];
            let row = Row::new(scope.members, scope.decider, one.0, two.1.expect("a second"), !number);
            let opens = [None, Some(Side::Debit), Some(Side::Credit)].map(|side| Command::Open(row, side));
            let others =
                [Command::Ask(one), Command::Apply(two), Command::Prepare, Command::CommitOnePhase, Command::Bar];
            let ends = [OUTCOMES.map(Command::Decide), OUTCOMES.map(Command::Finish), OUTCOMES.map(Command::Close)];
            for command in
                [&work[..], &opens, &[Command::Mark, Command::Undo(one)], &others, ends.as_flattened()].concat()
            {
                let call = Call { txn, settled: number / 2, command };
                let mut bytes = BytesMut::new();
                write_call(&call, &mut bytes);
                assert_eq!(bytes, postcard::to_allocvec(&BankCommand::Call(call)).expect("a call"));
                assert_eq!(read_call(&bytes), Some(call));
                assert!((0..bytes.len()).all(|len| read_call(&bytes[..len]).is_none()), "{call:?}");
            }
        }
    }

    #[test]
    fn every_reply_has_the_bytes_of_postcard() {
        for number in numbers() {
            let txn = TxnId { owner: number as u32, number };
            let sum = number.cast_signed();
            let sums = [Reply::Worked(sum), Reply::Prepared(sum), Reply::ReadOnly(sum), Reply::Applied(sum)];
            let others = [[Reply::Able, Reply::Forgotten], OUTCOMES.map(Reply::Decided), OUTCOMES.map(Reply::Finished)];
            let of_rows =
                [Reply::Opened, Reply::Undone, Reply::Closed, |_| Reply::Marked].map(|it| it(number % 2 == 0));
            for reply in [&sums[..], &of_rows, &REASONS.map(Reply::Refused), others.as_flattened()].concat() {
                let mut bytes = BytesMut::new();
                write_reply(txn, reply, &mut bytes);
                assert_eq!(bytes, postcard::to_allocvec(&BankResult::Reply(txn, reply)).expect("a reply"));
                assert!((0..bytes.len()).all(|len| take_reply(&mut &bytes[..len]).is_none()), "{reply:?}");
                let mut rest = &bytes[..];
                assert_eq!((take_reply(&mut rest), rest.len()), (Some((txn, reply)), 0));
            }
        }
    }

    #[test]
    fn a_number_that_is_too_large_is_malformed() {
        assert_eq!(Decoder(&[0xff, 0xff, 0xff, 0xff, 0x10, 0]).txn(), None);
        assert_eq!(Decoder(&[0xff; 11]).unsigned(), None);
    }
}
