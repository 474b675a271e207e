//! The format of a batch, which is the same in memory, on the wire and in every log: a head and length-prefixed commands.
//!
//! Protocols never look inside. Clients write batches and state machines read them, without any conversion in between.

use bytes::{Bytes, BytesMut};
use quorumbench_protocols::Payload;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout};

/// Header of a batch: its identity, and what its client has received and expects.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, FromBytes, IntoBytes, Immutable, KnownLayout)]
pub struct BatchHead {
    /// The client's node id. Together with `sequence` it identifies the batch, and with the position in the batch each
    /// command. Duplicates are detected by these.
    pub client: u32,
    /// Number of commands in the batch.
    pub commands: u32,
    /// Number of the batch among its client's, from 0.
    pub sequence: u64,
    /// Distance back to the first batch that the client still awaits; 0 for this one. Replicas may forget earlier ones.
    pub unsettled: u32,
    /// Distance back to the batch that must be ordered before this one, which is the client's previous one through the log;
    /// 0 if there is none, or if it is no longer awaited.
    pub after: u32,
}

impl BatchHead {
    /// Bytes before the first command.
    pub const BYTES: usize = size_of::<Self>();
    /// Bytes before each command, which hold its length.
    pub const PREFIX: usize = 4;
    /// Largest distance between a client's newest batch and its oldest unanswered one.
    pub(crate) const MAX_AHEAD: u64 = 1 << 20;

    /// Creates the head of a client's next batch. Every batch below `settled` is answered or given up, and `previous` is the
    /// last one that went through the log.
    ///
    /// # Panics
    /// If the batch is `MAX_AHEAD` or more ahead of `settled`.
    #[inline]
    pub fn next(client: u32, sequence: u64, settled: u64, previous: Option<u64>) -> Self {
        assert!(sequence - settled < Self::MAX_AHEAD, "batch {sequence} is too far ahead of {settled}");
        let back = |to: u64| (sequence - to) as u32;
        let after = previous.filter(|&previous| previous >= settled).map_or(0, back);
        Self { client, commands: 0, sequence, unsettled: back(settled), after }
    }

    /// First batch that the client still awaits: every earlier one is answered or given up.
    pub const fn settled(&self) -> u64 {
        self.sequence - self.unsettled as u64
    }

    /// The batch that must be ordered before this one.
    pub fn predecessor(&self) -> Option<u64> {
        (self.after > 0).then(|| self.sequence - u64::from(self.after))
    }

    /// Parses the head of `body`. Returns `None` if `body` is too short, announces more commands than fit into it, is too
    /// far ahead of the answered batches, must follow an answered one, or has a sequence that none can follow.
    #[inline]
    pub fn read(body: &Payload) -> Option<Self> {
        match body {
            Payload::Whole(bytes) => Self::read_contiguous(bytes),
            Payload::Pieces(_) => Self::gather(body),
        }
    }

    /// Parses the head of a batch in one piece, as [`read`](Self::read) does.
    #[inline(always)]
    pub(crate) fn read_contiguous(batch: &[u8]) -> Option<Self> {
        let (head, commands) = Self::read_from_prefix(batch).ok()?;
        head.is_valid(commands.len()).then_some(head)
    }

    #[cold]
    fn gather(body: &Payload) -> Option<Self> {
        let mut head = Self::default();
        (Reader::new(body).fill(head.as_mut_bytes()) && head.is_valid(body.len() - Self::BYTES)).then_some(head)
    }

    #[inline(always)]
    fn is_valid(&self, command_bytes: usize) -> bool {
        let ahead = u64::from(self.unsettled);
        let back = ahead < Self::MAX_AHEAD && ahead <= self.sequence && self.after <= self.unsettled;
        self.commands as usize <= command_bytes / Self::PREFIX && back && self.sequence < u64::MAX
    }
}

/// Writes one batch into a chunk.
#[derive(Debug)]
pub struct Writer<'a> {
    chunk: &'a mut BytesMut,
    head: BatchHead,
    /// The bytes that the stubs among its values omit.
    pub(super) omitted: usize,
}

impl<'a> Writer<'a> {
    /// Begins a batch at the end of the empty `chunk`.
    #[inline]
    pub fn new(chunk: &'a mut BytesMut, head: BatchHead) -> Self {
        debug_assert!(chunk.is_empty(), "earlier batches must be split off the chunk");
        chunk.extend_from_slice(&[0; BatchHead::BYTES]);
        Self { chunk, head: BatchHead { commands: 0, ..head }, omitted: 0 }
    }

    /// Adds a command: `write` appends its bytes.
    #[inline(always)]
    pub fn command(&mut self, write: impl FnOnce(&mut BytesMut)) {
        let at = self.chunk.len();
        self.chunk.extend_from_slice(&[0; BatchHead::PREFIX]);
        write(self.chunk);
        let len = (self.chunk.len() - at - BatchHead::PREFIX) as u32;
        self.chunk[at..at + BatchHead::PREFIX].copy_from_slice(&len.to_le_bytes());
        self.head.commands += 1;
    }

    /// Adds commands that have their prefixes already.
    #[inline]
    pub fn extend(&mut self, commands: usize, encoded: &[u8]) {
        self.chunk.extend_from_slice(encoded);
        self.head.commands += commands as u32;
    }

    /// Adds so many commands of at most `max_len` bytes. `write` gets that many `filler` bytes for each, and returns how many of
    /// them the command has; it must leave the others alone.
    #[inline(always)]
    pub(super) fn write_over(
        &mut self,
        commands: usize,
        max_len: usize,
        filler: u8,
        mut write: impl FnMut(&mut [u8]) -> usize,
    ) {
        let mut end = self.chunk.len();
        self.chunk.resize(end + commands * (BatchHead::PREFIX + max_len), filler);
        let bytes = &mut self.chunk[..];
        for _ in 0..commands {
            let (prefix, command) = bytes[end..][..BatchHead::PREFIX + max_len].split_at_mut(BatchHead::PREFIX);
            let len = write(command);
            prefix.copy_from_slice(&(len as u32).to_le_bytes());
            end += BatchHead::PREFIX + len;
        }
        self.chunk.truncate(end);
        self.head.commands += commands as u32;
    }

    /// Number of commands so far.
    pub fn commands(&self) -> u32 {
        self.head.commands
    }

    /// Number of bytes so far.
    pub fn bytes(&self) -> usize {
        self.chunk.len() + self.omitted
    }

    /// Completes the batch, with the padding for its stubs.
    #[inline(always)]
    pub fn finish_padded(self) -> Payload {
        let omitted = self.omitted;
        super::stubs::padded(self.finish(), omitted)
    }

    /// Completes the batch; the chunk keeps its spare capacity.
    #[inline(always)]
    pub fn finish(self) -> Bytes {
        self.chunk[..BatchHead::BYTES].copy_from_slice(self.head.as_bytes());
        self.chunk.split().freeze()
    }

    /// Completes the batch with commands that have their prefixes already, without copying them.
    #[inline(never)]
    pub(crate) fn finish_with(mut self, commands: usize, encoded: Bytes) -> Payload {
        self.head.commands += commands as u32;
        Payload::Pieces([self.finish(), encoded].into())
    }
}

/// Reads the commands of a batch in place. Only a command that straddles two receive buffers is copied, into a scratch
/// buffer, and only for state machines that read commands.
#[derive(Clone, Debug)]
pub struct Commands<'a> {
    reader: Reader<'a>,
    left: u32,
    scratch: Vec<u8>,
}

impl<'a> Commands<'a> {
    /// Reads the commands of `body`, whose head is already parsed.
    #[inline]
    pub fn new(head: &BatchHead, body: &'a Payload) -> Self {
        let mut reader = Reader::new(body);
        if let Payload::Whole(bytes) = body {
            reader = Reader { piece: bytes.get(BatchHead::BYTES..).unwrap_or_default(), rest: &[] };
        } else {
            reader.read(BatchHead::BYTES, |_, _| ());
        }
        Self { reader, left: head.commands, scratch: Vec::new() }
    }

    /// Returns the next command; `None` after the last, or if the batch is truncated.
    #[inline(always)]
    pub fn next_command(&mut self) -> Option<&[u8]> {
        self.next_in_piece().or_else(|| self.next_across_pieces())
    }

    /// Returns the next command, unless there is none or it reaches into another piece.
    #[inline(always)]
    pub(crate) fn next_in_piece(&mut self) -> Option<&'a [u8]> {
        let left = self.left.checked_sub(1)?;
        let (prefix, rest) = self.reader.piece.split_first_chunk()?;
        let (command, rest) = rest.split_at_checked(u32::from_le_bytes(*prefix) as usize)?;
        self.left = left;
        self.reader.piece = rest;
        Some(command)
    }

    /// The number of commands that were not read yet.
    #[inline(always)]
    pub fn left(&self) -> u32 {
        self.left
    }

    fn next_across_pieces(&mut self) -> Option<&[u8]> {
        self.left = self.left.checked_sub(1)?;
        let mut prefix = [0; BatchHead::PREFIX];
        let whole = self.reader.fill(&mut prefix);
        let len = u32::from_le_bytes(prefix) as usize;
        if !whole || len > self.reader.left() {
            self.left = 0;
            return None;
        }
        if let Some(command) = self.reader.contiguous(len) {
            return Some(command);
        }
        self.scratch.clear();
        let scratch = &mut self.scratch;
        self.reader.read(len, |_, bytes| scratch.extend_from_slice(bytes));
        Some(&self.scratch)
    }
}

/// Lists the commands of a batch in one piece, as [`Commands`] does; none if it has several pieces.
#[inline(always)]
pub(crate) fn commands_in_piece(batch: &Payload) -> impl Iterator<Item = &[u8]> {
    let bytes = if let Payload::Whole(bytes) = batch { &bytes[..] } else { &[] };
    let (head, mut rest) = BatchHead::read_from_prefix(bytes).unwrap_or_default();
    (0..head.commands).map_while(move |_| {
        let (prefix, after) = rest.split_first_chunk()?;
        let (command, after) = after.split_at_checked(u32::from_le_bytes(*prefix) as usize)?;
        rest = after;
        Some(command)
    })
}

/// Reads a payload across its pieces.
#[derive(Clone, Debug)]
pub(super) struct Reader<'a> {
    piece: &'a [u8],
    rest: &'a [Bytes],
}

impl<'a> Reader<'a> {
    pub(super) fn new(body: &'a Payload) -> Self {
        Self { piece: &[], rest: body.pieces() }
    }

    fn left(&self) -> usize {
        self.piece.len() + self.rest.iter().map(Bytes::len).sum::<usize>()
    }

    /// Returns the next `len` bytes if they lie in one piece.
    fn contiguous(&mut self, len: usize) -> Option<&'a [u8]> {
        self.turn_over();
        let (taken, piece) = self.piece.split_at_checked(len)?;
        self.piece = piece;
        Some(taken)
    }

    /// Copies the next bytes into `buffer`. Returns false if there are too few.
    pub(super) fn fill(&mut self, buffer: &mut [u8]) -> bool {
        self.read(buffer.len(), |from, bytes| buffer[from..from + bytes.len()].copy_from_slice(bytes))
    }

    /// Passes the next `len` bytes to `sink` in contiguous runs, each with its offset. Returns false if there are fewer.
    pub(super) fn read(&mut self, len: usize, mut sink: impl FnMut(usize, &[u8])) -> bool {
        let mut from = 0;
        while from < len {
            self.turn_over();
            if self.piece.is_empty() {
                return false;
            }
            let (taken, piece) = self.piece.split_at(self.piece.len().min(len - from));
            sink(from, taken);
            (from, self.piece) = (from + taken.len(), piece);
        }
        true
    }

    fn turn_over(&mut self) {
        while self.piece.is_empty()
            && let Some((first, rest)) = self.rest.split_first()
        {
            (self.piece, self.rest) = (first, rest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(commands: &[&[u8]]) -> (BatchHead, Bytes) {
        let mut chunk = BytesMut::with_capacity(4096);
        let head = BatchHead { commands: commands.len() as u32, ..BatchHead::next(7, 9, 3, Some(5)) };
        let mut writer = Writer::new(&mut chunk, head);
        commands.iter().for_each(|command| writer.command(|chunk| chunk.extend_from_slice(command)));
        (head, writer.finish())
    }

    #[test]
    fn a_batch_says_which_one_goes_before_it() {
        let said = |head: BatchHead| (head.settled(), head.predecessor());
        assert_eq!(said(BatchHead::next(7, 9, 3, Some(5))), (3, Some(5)));
        assert_eq!(said(BatchHead::next(7, 9, 6, Some(5))), (6, None), "that one is answered");
        assert_eq!(said(BatchHead::next(7, 0, 0, None)), (0, None));
    }

    fn read(body: &Payload) -> Vec<Vec<u8>> {
        let head = BatchHead::read(body).expect("a batch");
        let mut commands = Commands::new(&head, body);
        std::iter::from_fn(|| commands.next_command().map(<[u8]>::to_vec)).collect()
    }

    #[test]
    fn a_batch_round_trips_however_it_is_split() {
        let commands: [&[u8]; 4] = [b"one", b"", b"three", b"a longer command than the others"];
        let (head, bytes) = written(&commands);
        assert_eq!(BatchHead::read(&bytes.clone().into()), Some(head));
        for cut in 0..=bytes.len() {
            let pieces = Payload::Pieces([bytes.slice(..cut), bytes.slice(cut..)].into());
            assert_eq!(BatchHead::read(&pieces), Some(head));
            assert_eq!(read(&pieces), commands);
        }
    }

    #[test]
    fn bytes_that_are_no_batch_are_refused() {
        let (head, bytes) = written(&[b"one"]);
        assert_eq!(BatchHead::read(&bytes.slice(..BatchHead::BYTES - 1).into()), None, "too short");
        for wrong in [
            BatchHead { commands: 3, ..head },
            BatchHead { unsettled: 10, ..head },
            BatchHead { after: 7, ..head },
            BatchHead { sequence: u64::MAX, ..head },
            BatchHead { sequence: u64::MAX, unsettled: BatchHead::MAX_AHEAD as u32, ..head },
        ] {
            let mut lie = BytesMut::from(&bytes[..]);
            lie[..BatchHead::BYTES].copy_from_slice(wrong.as_bytes());
            assert_eq!(BatchHead::read(&lie.freeze().into()), None, "{wrong:?}");
        }
    }

    #[test]
    fn a_command_that_claims_more_than_there_is_ends_the_batch() {
        let (_, bytes) = written(&[b"one", b"two"]);
        let mut lie = BytesMut::from(&bytes[..]);
        let second = BatchHead::BYTES + BatchHead::PREFIX + 3;
        lie[second..second + 4].copy_from_slice(&u32::MAX.to_le_bytes());
        assert_eq!(read(&lie.freeze().into()), [b"one"]);
    }
}
