//! Random commands of the clients.

use std::collections::VecDeque;

use bytes::{BufMut, Bytes, BytesMut};
use quorumbench_protocols::Prng;
use zerocopy::IntoBytes;

use super::batch::{BatchHead, Writer};
use super::command::{DrawnCommand, FILLER, Verb, randomize_filler};
use super::kv::KvCommand;
use super::preload::Preload;
use super::stubs::{self, STUB_BYTES};
use super::zipf::Zipf;
use crate::settings::Keys;

/// Kind of the commands.
#[derive(Clone, Copy, Debug)]
pub enum Mix {
    /// Opaque bytes, which the state machine ignores.
    Opaque {
        /// Bytes of a command.
        payload: usize,
    },
    /// Commands of a key-value store.
    Kv {
        /// Bytes of a written value.
        payload: usize,
        /// Share of reads.
        reads: f64,
        /// Distribution of the keys.
        keys: Keys,
    },
}

/// A seeded stream of commands. A clone continues with the same commands as the original.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a property of its own")]
pub struct CommandStream {
    mix: Mix,
    zipf: Option<Zipf>,
    /// The number of the group's keys. Computing it takes a division.
    keys: u64,
    /// Consensus group that the keys belong to, and the number of groups.
    share: (u64, u64),
    /// Share of the writes that remove their key.
    deletes: f64,
    prng: Prng,
    /// Makes each batch either all reads or all writes; `reading` is the kind of the current one.
    apart: bool,
    reading: bool,
    /// True if values have random bytes in place of their filler.
    is_incompressible: bool,
    /// True if values are [stubs].
    has_stubs: bool,
    /// Small opaque commands with their prefixes, to be copied into batches; otherwise empty.
    template: Bytes,
    /// A full batch of large opaque commands with their prefixes, which all batches share; otherwise empty.
    shared: Bytes,
    /// Commands that [`write`](Self::write) gives first. A trace keeps those of a planner here, since no seed repeats them.
    pub script: VecDeque<DrawnCommand>,
    /// The contents of the store before the first command.
    pub preload: Option<Preload>,
}

impl CommandStream {
    /// Bytes of a key-value command besides its value.
    pub const KV_OVERHEAD: usize = KvCommand::OVERHEAD + size_of::<u64>();

    /// Creates the stream that follows from `seed`.
    ///
    /// # Panics
    /// If there are no keys, or the exponent is negative or not finite.
    pub fn new(mix: Mix, seed: u64) -> Self {
        Self {
            mix,
            zipf: zipf(mix, (0, 1)),
            keys: key_count(mix, (0, 1)),
            share: (0, 1),
            deletes: 0.0,
            prng: Prng::new(seed),
            apart: false,
            reading: false,
            is_incompressible: false,
            has_stubs: false,
            template: template(mix),
            shared: Bytes::new(),
            script: VecDeque::new(),
            preload: None,
        }
    }

    /// Makes this share of the writes to a key-value store remove their key.
    #[must_use]
    pub fn with_deletes(self, deletes: f64) -> Self {
        Self { deletes, ..self }
    }

    /// Fills large values with random bytes, so that a file system which compresses a log saves no work. Small ones keep their
    /// filler, which costs the client less: their log is limited by its syncs, and not by its bytes.
    #[must_use]
    pub fn incompressible(self) -> Self {
        let (Mix::Opaque { payload } | Mix::Kv { payload, .. }) = self.mix;
        Self { is_incompressible: payload > MAX_TEMPLATE_PAYLOAD, ..self }
    }

    /// Writes [stubs] in place of the values, which must be at least as long.
    #[must_use]
    pub fn with_stubs(self) -> Self {
        Self { has_stubs: true, ..self }
    }

    pub(crate) fn has_stubs(&self) -> bool {
        self.has_stubs
    }

    /// Creates the stream of one of `groups` consensus groups: key `k` belongs to group `k % groups`. Each group has the
    /// same distribution over its own keys, so the most likely keys overall are the first key of each group.
    ///
    /// # Panics
    /// If the group has no keys.
    #[must_use]
    pub fn of_group(&self, group: u16, groups: u16) -> Self {
        if groups == 1 {
            return self.clone();
        }
        let share = (group.into(), groups.into());
        Self {
            zipf: zipf(self.mix, share),
            keys: key_count(self.mix, share),
            share,
            prng: self.prng.fork(group.into()),
            ..self.clone()
        }
    }

    /// Keeps the share of reads, but never mixes reads and writes in a batch: the kind is drawn for the whole batch.
    #[must_use]
    pub fn with_reads_apart(self) -> Self {
        Self { apart: true, ..self }
    }

    /// Prepares the bytes that batches of up to so many `commands` share, if these are opaque and too large for a template.
    #[must_use]
    pub(crate) fn with_shared_batch(self, commands: usize) -> Self {
        let Mix::Opaque { payload } = self.mix else { return self };
        let is_worth_it = self.template.is_empty() && !self.is_incompressible && commands * payload >= MIN_SHARED_BYTES;
        Self { shared: if is_worth_it { opaque_commands(payload, commands) } else { Bytes::new() }, ..self }
    }

    /// Returns the number and the bytes of the next batch's commands, at most `commands`, unless a copy would be cheaper.
    #[inline(always)]
    pub(crate) fn shared_batch(&self, commands: usize) -> Option<(usize, Bytes)> {
        if self.shared.is_empty() {
            return None;
        }
        let each = BatchHead::PREFIX + self.max_bytes();
        let bytes = self.shared.len().min(commands * each);
        (bytes >= MIN_SHARED_BYTES).then(|| (bytes / each, self.shared.slice(..bytes)))
    }

    /// Begins a non-empty batch, to which the next commands belong. Returns whether all of them will be reads, to be
    /// answered beside the log.
    pub fn begin_batch(&mut self) -> bool {
        if let Mix::Kv { reads, .. } = self.mix
            && self.apart
        {
            self.reading = self.prng.unit() < reads;
        }
        self.reading
    }

    pub(crate) fn has_reads_apart(&self) -> bool {
        self.apart
    }

    /// Share of batches that go through the log.
    pub(crate) fn logged_share(&self) -> f64 {
        match self.mix {
            Mix::Kv { reads, .. } if self.apart => 1.0 - reads,
            _ => 1.0,
        }
    }

    /// Largest possible command, in bytes.
    pub fn max_bytes(&self) -> usize {
        match self.mix {
            Mix::Opaque { payload } => payload,
            Mix::Kv { payload, .. } => Self::KV_OVERHEAD + payload,
        }
    }

    /// Fills an empty batch with the next commands: at most `commands`, while the largest one would fit in `bytes`.
    #[inline(always)]
    pub fn fill(&mut self, writer: &mut Writer<'_>, commands: usize, bytes: usize) {
        if self.template.is_empty() {
            return self.fill_one_by_one(writer, commands, bytes);
        }
        let each = self.template.len() / TEMPLATE_COMMANDS;
        let room = bytes.saturating_sub(writer.bytes());
        let mut left = if commands * each <= room { commands } else { room / each };
        while left > 0 {
            let part = left.min(TEMPLATE_COMMANDS);
            writer.extend(part, &self.template[..part * each]);
            left -= part;
        }
    }

    #[inline(never)]
    fn fill_one_by_one(&mut self, writer: &mut Writer<'_>, commands: usize, bytes: usize) {
        let max_len = self.max_bytes();
        loop {
            let room = bytes.saturating_sub(writer.bytes()) / (BatchHead::PREFIX + max_len);
            let count = room.min(commands.saturating_sub(writer.commands() as usize));
            if count == 0 {
                return;
            }
            if self.has_stubs {
                self.write_stubs(writer, count);
            } else {
                writer.write_over(count, max_len, FILLER, |command| self.write_over(command));
            }
        }
    }

    #[inline(never)]
    fn write_stubs(&mut self, writer: &mut Writer<'_>, count: usize) {
        let put_bytes = Self::KV_OVERHEAD + STUB_BYTES;
        let omitted = self.max_bytes() - put_bytes;
        let mut puts = 0;
        writer.write_over(count, put_bytes, FILLER, |command| {
            let len = self.write_over(command);
            if len == put_bytes {
                stubs::write(&mut command[Self::KV_OVERHEAD..], omitted);
                puts += 1;
            }
            len
        });
        writer.omitted += puts * omitted;
    }

    /// Appends so many `batches` that follow the one with the header `last`, and have as many commands. Adds the offset at which
    /// each ends to `ends`.
    pub(crate) fn write_batches(
        &mut self,
        last: BatchHead,
        batches: usize,
        chunk: &mut BytesMut,
        ends: &mut Vec<usize>,
    ) {
        let commands = last.commands as usize;
        let max_len = BatchHead::PREFIX + self.max_bytes();
        let mut end = chunk.len();
        chunk.resize(end + batches * (BatchHead::BYTES + commands * max_len), FILLER);
        let bytes = &mut chunk[..];
        let mut head = BatchHead { after: 1, ..last };
        ends.extend((0..batches).map(|_| {
            head.sequence += 1;
            head.unsettled += 1;
            bytes[end..][..BatchHead::BYTES].copy_from_slice(head.as_bytes());
            end += BatchHead::BYTES;
            for _ in 0..commands {
                let (prefix, command) = bytes[end..][..max_len].split_at_mut(BatchHead::PREFIX);
                let len = self.write_over(command);
                prefix.copy_from_slice(&(len as u32).to_le_bytes());
                end += BatchHead::PREFIX + len;
            }
            end
        }));
        chunk.truncate(end);
    }

    /// Appends the next command to `chunk`.
    pub fn write(&mut self, chunk: &mut BytesMut) {
        if let Some(command) = self.script.pop_front() {
            return self.write_drawn(&command, chunk);
        }
        let start = chunk.len();
        chunk.resize(start + self.max_bytes(), FILLER);
        let len = self.write_over(&mut chunk[start..]);
        chunk.truncate(start + len);
    }

    /// Adds a command of a planner to a batch.
    pub(crate) fn add_drawn(&self, command: &DrawnCommand, writer: &mut Writer<'_>) {
        if self.has_stubs {
            command.write_stub(writer);
        } else {
            writer.command(|chunk| self.write_drawn(command, chunk));
        }
    }

    fn write_drawn(&self, command: &DrawnCommand, chunk: &mut BytesMut) {
        command.write(chunk);
        if self.is_incompressible && command.verb != Verb::Get {
            let start = chunk.len() - command.value_bytes as usize;
            randomize_filler(&mut chunk[start..]);
        }
    }

    /// Writes the next command over the filler of the largest one, and returns its length.
    #[inline(always)]
    fn write_over(&mut self, command: &mut [u8]) -> usize {
        let Mix::Kv { reads, .. } = self.mix else {
            if self.is_incompressible {
                self.write_value(command);
            }
            return command.len();
        };
        let (head, value) = command.split_at_mut(Self::KV_OVERHEAD);
        let key = self.key().to_le_bytes();
        let reading = if self.apart {
            self.reading
        } else if reads > 0.0 {
            self.prng.unit() < reads
        } else {
            // A seed's later draws depend on this one. Unused, it costs only an addition.
            self.prng.next_u64();
            false
        };
        if reading {
            KvCommand::Get(&key).write_head(head);
            return head.len();
        }
        if self.deletes > 0.0 && self.prng.unit() < self.deletes {
            KvCommand::Delete(&key).write_head(head);
            return head.len();
        }
        KvCommand::Put(&key, &[]).write_head(head);
        self.write_value(value);
        command.len()
    }

    #[inline(always)]
    fn write_value(&mut self, value: &mut [u8]) {
        // Values differ, so that a read shows which write it saw.
        let random = self.prng.next_u64().to_le_bytes();
        match value.first_chunk_mut() {
            Some(first) => *first = random,
            None => value.copy_from_slice(&random[..value.len()]),
        }
        if self.is_incompressible {
            randomize_filler(value);
        }
    }

    #[inline(always)]
    fn key(&mut self) -> u64 {
        let (group, groups) = self.share;
        let drawn = match &self.zipf {
            Some(zipf) => zipf.draw(&mut self.prng),
            None => self.prng.below(self.keys),
        };
        drawn * groups + group
    }
}

const TEMPLATE_COMMANDS: usize = 64;
/// The largest command in a template, which must stay in the first-level cache.
const MAX_TEMPLATE_PAYLOAD: usize = 256;

/// Fewer bytes are written faster than a payload in two pieces is handled.
const MIN_SHARED_BYTES: usize = 16 << 10;

fn template(mix: Mix) -> Bytes {
    let Mix::Opaque { payload: payload @ ..=MAX_TEMPLATE_PAYLOAD } = mix else { return Bytes::new() };
    opaque_commands(payload, TEMPLATE_COMMANDS)
}

fn opaque_commands(payload: usize, commands: usize) -> Bytes {
    let mut command = (payload as u32).to_le_bytes().to_vec();
    command.put_bytes(FILLER, payload);
    command.repeat(commands).into()
}

/// Number of keys that belong to a group.
fn key_count(mix: Mix, (group, groups): (u64, u64)) -> u64 {
    let Mix::Kv { keys, .. } = mix else { return 0 };
    keys.count().saturating_sub(group).div_ceil(groups)
}

/// Zipf's distribution over a group's keys; `None` for other distributions.
fn zipf(mix: Mix, share: (u64, u64)) -> Option<Zipf> {
    match mix {
        Mix::Kv { keys: Keys::Zipf { exponent, .. }, .. } => Some(Zipf::new(key_count(mix, share), exponent)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kv(keys: Keys, reads: f64) -> CommandStream {
        CommandStream::new(Mix::Kv { payload: 10, reads, keys }, 3)
    }

    #[test]
    fn incompressible_values_have_no_filler_and_differ_in_all_parts() {
        let keys = Keys::Uniform { count: 1 };
        for mix in [Mix::Opaque { payload: 1001 }, Mix::Kv { payload: 1001, reads: 0.0, keys }] {
            let mut stream = CommandStream::new(mix, 1).incompressible().with_shared_batch(64);
            assert!(stream.shared_batch(64).is_none());
            stream.script.push_back(DrawnCommand { verb: Verb::Put, key: 0, value_bytes: 1001, version: 7 });
            let mut chunk = BytesMut::new();
            (0..3).for_each(|_| stream.write(&mut chunk));
            let words: std::collections::BTreeSet<_> = chunk.chunks(8).collect();
            assert!(words.len() > 3 * 120, "{} distinct words of {mix:?}", words.len());
        }
    }

    #[test]
    fn a_shared_batch_has_the_bytes_of_a_written_one() {
        for (payload, asked, expected) in
            [(16, 64, None), (1000, 16, None), (1000, 17, Some(17)), (1 << 20, 99, Some(20))]
        {
            let mut stream = CommandStream::new(Mix::Opaque { payload }, 1).with_shared_batch(20);
            let shared = stream.shared_batch(asked);
            assert_eq!(shared.as_ref().map(|&(commands, _)| commands), expected, "{asked} of {payload} bytes");
            let Some((commands, bytes)) = shared else { continue };
            let mut chunk = BytesMut::new();
            let body = Writer::new(&mut chunk, BatchHead::default()).finish_with(commands, bytes);
            let mut writer = Writer::new(&mut chunk, BatchHead::default());
            stream.fill(&mut writer, commands, usize::MAX);
            assert!(body.pieces().concat() == writer.finish());
        }
    }

    #[test]
    fn zipf_prefers_the_first_keys_as_its_exponent_says() {
        let mut commands = kv(Keys::Zipf { count: 1000, exponent: 1.0 }, 0.5);
        let mut hits = [0_u32; 1000];
        (0..200_000).for_each(|_| hits[commands.key() as usize] += 1);
        let ratio = f64::from(hits[0]) / f64::from(hits[9]);
        assert!((8.0..12.0).contains(&ratio), "the first key comes ten times as often as the tenth: {ratio}");
    }

    #[test]
    fn groups_share_the_keys_and_no_key_is_in_two() {
        for keys in [Keys::Uniform { count: 50 }, Keys::Zipf { count: 50, exponent: 0.99 }] {
            let mut seen = [0_u32; 50];
            for group in 0..7 {
                let mut commands = kv(keys, 0.5).of_group(group, 7);
                for _ in 0..2000 {
                    let key = commands.key();
                    assert_eq!(key % 7, u64::from(group));
                    seen[key as usize] += 1;
                }
            }
            assert!(seen.iter().all(|&hits| hits > 0), "{seen:?}");
        }
    }

    #[test]
    fn the_share_of_reads_is_what_was_asked_for() {
        let mut commands = kv(Keys::Uniform { count: 100 }, 0.3);
        let mut reads = 0;
        for _ in 0..10_000 {
            let mut chunk = BytesMut::new();
            commands.write(&mut chunk);
            assert!(chunk.len() <= commands.max_bytes());
            reads += i32::from(matches!(KvCommand::read(&chunk), Some(KvCommand::Get(_))));
        }
        assert!((2_800..3_200).contains(&reads), "{reads}");
    }

    #[test]
    fn reads_apart_are_whole_batches() {
        let mut commands = kv(Keys::Uniform { count: 100 }, 0.3).with_reads_apart();
        let mut reads = 0;
        for _ in 0..10_000 {
            let reading = commands.begin_batch();
            for _ in 0..3 {
                let mut chunk = BytesMut::new();
                commands.write(&mut chunk);
                assert_eq!(matches!(KvCommand::read(&chunk), Some(KvCommand::Get(_))), reading);
            }
            reads += i32::from(reading);
        }
        assert!((2_800..3_200).contains(&reads), "{reads}");
        assert!(!kv(Keys::Uniform { count: 1 }, 1.0).begin_batch(), "through the log, unless they are kept apart");
    }

    #[test]
    fn the_share_of_deletes_is_of_the_writes() {
        let mut commands = kv(Keys::Uniform { count: 100 }, 0.5).with_deletes(0.25);
        let mut deletes = 0;
        for _ in 0..10_000 {
            let mut chunk = BytesMut::new();
            commands.write(&mut chunk);
            deletes += i32::from(matches!(KvCommand::read(&chunk), Some(KvCommand::Delete(_))));
        }
        assert!((1_150..1_350).contains(&deletes), "{deletes}");
    }

    #[test]
    fn a_filled_batch_is_like_one_written_command_by_command() {
        for (payload, asked, fit) in [(16, 0, 0), (16, 1, 1), (16, 7, 7), (16, 64, 48), (0, 130, 130), (972, 9, 1)] {
            let mut stream = CommandStream::new(Mix::Opaque { payload }, 1);
            let mut chunks = [BytesMut::new(), BytesMut::new()];
            let [mut filled, mut written] = chunks.each_mut().map(|chunk| Writer::new(chunk, BatchHead::default()));
            stream.fill(&mut filled, asked, 1000);
            (0..fit).for_each(|_| written.command(|chunk| stream.write(chunk)));
            assert_eq!(filled.finish(), written.finish());
        }
    }

    #[test]
    fn a_batch_of_reads_and_writes_is_filled_while_the_largest_command_fits() {
        for payload in [0, 3, 8, 100] {
            let mix = Mix::Kv { payload, reads: 0.5, keys: Keys::Uniform { count: 1 << 40 } };
            let mut streams = [(); 2].map(|()| CommandStream::new(mix, 1).with_deletes(0.2));
            let mut chunks = [BytesMut::new(), BytesMut::new()];
            let [mut filled, mut written] = chunks.each_mut().map(|chunk| Writer::new(chunk, BatchHead::default()));
            streams[0].fill(&mut filled, 64, 1000);
            while written.commands() < 64 && written.bytes() + BatchHead::PREFIX + streams[1].max_bytes() <= 1000 {
                written.command(|chunk| streams[1].write(chunk));
            }
            assert_eq!(filled.finish(), written.finish());
        }
    }

    #[test]
    fn written_values_differ() {
        let mut commands = kv(Keys::Uniform { count: 1 }, 0.0);
        let values: std::collections::BTreeSet<Vec<u8>> = (0..1000)
            .map(|_| {
                let mut chunk = BytesMut::new();
                commands.write(&mut chunk);
                let Some(KvCommand::Put(_, value)) = KvCommand::read(&chunk) else { panic!("a put") };
                assert_eq!(value.len(), 10);
                value.to_vec()
            })
            .collect();
        assert_eq!(values.len(), 1000);
    }

    #[test]
    fn the_same_seed_asks_for_the_same() {
        let stream = || {
            let (mut commands, mut chunk) = (kv(Keys::Uniform { count: 1 << 40 }, 0.5), BytesMut::new());
            (0..100).for_each(|_| commands.write(&mut chunk));
            chunk
        };
        assert_eq!(stream(), stream());
    }
}
