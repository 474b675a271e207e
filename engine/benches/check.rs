//! The check of linearizability, on histories of 128 clients that write unique values and read.

use bytes::Bytes;
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use quorumbench_harness::check::{History, Op, Operation, OperationOutcome, linearizability};
use quorumbench_protocols::Prng;

/// The same allocator as in the binary, so that the figures apply to it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const CLIENTS: u64 = 128;
const OPERATIONS: u64 = 1_000_000;

/// Draws the history of a correct store. Operations take effect a microsecond apart, and a client's next one begins after its last.
fn history(keys: u64) -> History {
    let mut prng = Prng::new(1);
    let mut values = vec![None; keys as usize];
    let operation = |number: u64| {
        let (key, effect_ns) = (prng.below(keys), 1000 * (CLIENTS + number));
        let op = if prng.below(2) == 0 { Op::Put } else { Op::Get };
        if op == Op::Put {
            values[key as usize] = Some(Bytes::from(format!("{number:016x}")));
        }
        Operation {
            client: (number % CLIENTS) as u32,
            op,
            key: key.to_string().into(),
            value: values[key as usize].clone(),
            invoke_ns: effect_ns - prng.below(500 * CLIENTS),
            return_ns: Some(effect_ns + prng.below(500 * CLIENTS)),
            result: OperationOutcome::Ok,
        }
    };
    (0..OPERATIONS).map(operation).collect()
}

fn check(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("check/keys");
    group.sample_size(10).throughput(Throughput::Elements(OPERATIONS));
    for keys in [1, 10_000] {
        let history = history(keys);
        group.bench_function(BenchmarkId::from_parameter(keys), |bencher| {
            bencher.iter(|| assert!(linearizability::check(&history).is_linearizable()));
        });
    }
}

criterion_group!(benches, check);
criterion_main!(benches);
