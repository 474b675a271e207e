//! The key-value machine: batches of puts, and snapshots as a whole.

use std::hint::black_box;

use bytes::BytesMut;
use criterion::{BatchSize, Criterion, Throughput, criterion_group, criterion_main};
use quorumbench_node::load::batch::{BatchHead, Commands, Writer};
use quorumbench_node::replica::machine::{Kv, KvCommand, Machine};
use quorumbench_protocols::{Payload, Prng};

/// The same allocator as in the binary, so that the figures apply to it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const BATCH_COMMANDS: usize = 64;

/// Returns batches that write each of `keys` keys once, in random order.
fn puts(keys: u64, value_len: usize, seed: u64) -> Vec<Payload> {
    let mut order: Vec<u64> = (0..keys).collect();
    Prng::new(seed).shuffle(&mut order);
    let value = vec![0x5a; value_len];
    let batch = |keys: &[u64]| {
        let mut chunk = BytesMut::new();
        let mut writer = Writer::new(&mut chunk, BatchHead::default());
        for key in keys {
            writer.command(|chunk| KvCommand::Put(&key.to_le_bytes(), &value).write(chunk));
        }
        Payload::from(writer.finish())
    };
    order.chunks(BATCH_COMMANDS).map(batch).collect()
}

fn apply(kv: &mut Kv, batch: &Payload, results: &mut BytesMut) {
    let head = BatchHead::read(batch).expect("a batch");
    results.clear();
    kv.apply(&head, Commands::new(&head, batch), results);
}

fn filled(keys: u64, value_len: usize) -> Kv {
    let (mut kv, mut results) = (Kv::default(), BytesMut::new());
    puts(keys, value_len, 7).iter().for_each(|batch| apply(&mut kv, batch, &mut results));
    kv
}

fn writes(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("put");
    group.throughput(Throughput::Elements(BATCH_COMMANDS as u64));
    for (keys, value_len) in [(1024, 16), (1_000_000, 16), (1_000_000, 100)] {
        let (mut kv, mut results) = (filled(keys, value_len), BytesMut::new());
        let batches = puts(keys, value_len, 8);
        let mut batches = batches.iter().cycle();
        group.bench_function(format!("{keys} keys/{value_len} B"), |bencher| {
            bencher.iter(|| apply(&mut kv, batches.next().expect("a cycle"), &mut results));
        });
    }
    group.finish();
}

fn snapshots(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("snapshot");
    group.sample_size(10);
    for keys in [100_000, 1_000_000] {
        let kv = filled(keys, 16);
        group.throughput(Throughput::Elements(keys));
        group.bench_function(format!("take/{keys}"), |bencher| {
            bencher.iter(|| {
                let mut bytes = BytesMut::new();
                kv.snapshot(&mut bytes);
                black_box(bytes)
            });
        });
        let mut bytes = BytesMut::new();
        kv.snapshot(&mut bytes);
        group.bench_function(format!("restore/{keys}"), |bencher| {
            bencher.iter_batched_ref(Kv::default, |kv| assert!(kv.restore(&bytes)), BatchSize::PerIteration);
        });
    }
    group.finish();
}

criterion_group!(benches, writes, snapshots);
criterion_main!(benches);
