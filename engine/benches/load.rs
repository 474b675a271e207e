//! The CPU time per command of the load generator alone: no transport, cluster or wall clock.
//!
//! In every turn the client takes the answers to the previous turn's batch and sends the next. The answers are synthesised,
//! one frame per batch, so the figure covers only the generator: drawing arrivals and keys, writing commands, and recording
//! three times for each. It must stay below 100 ns per command; otherwise benchmarks would measure the generator.

use std::hint::black_box;
use std::time::Duration;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use quorumbench_config::spec::Keys;
use quorumbench_node::client::{Client, ClientOptions, Pace};
use quorumbench_node::load::batch::BatchHead;
use quorumbench_node::load::request::Request;
use quorumbench_node::load::{Arrivals, CommandStream, Mix, Schedule};
use quorumbench_node::measure::Window;
use quorumbench_protocols::{Frame, Nanos, NodeId, Payload, Slot};

/// The same allocator as in the binary, so that the figures apply to it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const BATCH: usize = 64;
/// Virtual time between two turns: the mean time in which an open loop at [`RATE`] fills a batch.
const TURN_NS: u64 = 64_000;
const RATE: f64 = 1e6;
const SERVER: NodeId = NodeId(0);

/// A client with a cluster that answers at once.
struct Bench {
    client: Client,
    now: Nanos,
}

impl Bench {
    fn new(mix: Mix, pace: Pace) -> Self {
        let options = ClientOptions {
            id: NodeId(3),
            replicas: 3,
            groups: 1,
            batch_commands: BATCH,
            batch_bytes: 64 << 10,
            linger: Duration::ZERO,
            resend: Duration::from_secs(1),
            in_flight_limit: 1 << 16,
            reads: None,
            anywhere: false,
        };
        let mut bench = Self { client: Client::new(options, CommandStream::new(mix, 7)), now: Nanos(0) };
        bench.turn();
        bench.turn();
        assert!(bench.client.ready());
        bench.client.start(pace, Window { from: Nanos(0), until: Nanos(u64::MAX / 2) }, Nanos::NEVER);
        bench
    }

    /// Takes a turn and answers the batches sent. Returns the number of their commands.
    fn turn(&mut self) -> u64 {
        self.now += TURN_NS;
        self.client.turn(self.now);
        let mut commands = 0;
        let mut answers = std::mem::take(&mut self.client.inbox);
        for transmit in self.client.transmits().drain(..) {
            let head = BatchHead::read(&transmit.body).expect("a batch");
            commands += u64::from(head.commands);
            let answer = Request::Applied { first: head.sequence, batches: 1, slot: Slot(1) }.head(SERVER);
            answers.push(Frame { head: answer, body: Payload::EMPTY });
        }
        self.client.inbox = answers;
        black_box(commands)
    }
}

fn commands(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("command");
    group.throughput(Throughput::Elements(1));
    let opaque = Mix::Opaque { payload: 16 };
    let kv = Mix::Kv { payload: 16, reads: 0.5, keys: Keys::Zipf { count: 1_000_000, exponent: 0.99 } };
    let closed = Pace::Closed { outstanding: BATCH };
    let poisson = Pace::Open(Arrivals::new(Schedule::Poisson, RATE, Nanos(0), 7));
    for (name, mix, pace) in [
        ("closed/opaque", opaque, closed.clone()),
        ("poisson/opaque", opaque, poisson.clone()),
        ("closed/kv-zipf", kv, closed),
        ("poisson/kv-zipf", kv, poisson),
    ] {
        group.bench_function(name, |bencher| {
            // Runs turns until the requested number of commands is reached, and corrects the time for the few beyond it.
            bencher.iter_custom(|commands| {
                let mut bench = Bench::new(mix, pace.clone());
                let begin = std::time::Instant::now();
                let mut done = 0;
                while done < commands {
                    done += bench.turn();
                }
                begin.elapsed().mul_f64(commands as f64 / done as f64)
            });
        });
    }
    group.finish();
}

criterion_group!(benches, commands);
criterion_main!(benches);
