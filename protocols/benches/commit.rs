//! Measures transfers between three banks: the coordinators and the participants, without logs or a network.

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use quorumbench_protocols::commit::{Bank, Call, Coordinator, Part, Plan, Rules, Scheme, Sequencing, TxnId};
use quorumbench_protocols::{Nanos, Prng};

/// Transactions that run at once.
const USERS: u64 = 512;
const BANKS: u16 = 3;

struct Cluster {
    rules: Rules,
    /// Accounts of each bank.
    accounts: u64,
    banks: [Bank; BANKS as usize],
    /// The number of transactions that are over.
    settled: u64,
    prng: Prng,
}

impl Cluster {
    /// Runs a transfer for each user, all in the same rounds.
    fn transfer(&mut self) {
        let mut running = Vec::new();
        for _ in 0..USERS {
            let mut commands = Vec::new();
            running.push((
                Coordinator::begin(self.rules, Sequencing::default(), self.draw(), Nanos::ZERO, &mut commands),
                commands,
            ));
        }
        let mut round = Vec::new();
        while running.iter().any(|(coordinator, _)| !coordinator.is_settled()) {
            for (number, (coordinator, commands)) in (self.settled..).zip(&mut running) {
                round.append(commands);
                for (to, command) in round.drain(..) {
                    let call = Call { txn: TxnId { owner: 0, number }, settled: self.settled, command };
                    coordinator.on_reply(to, self.banks[usize::from(to)].apply(&call), commands);
                }
            }
        }
        self.settled += USERS;
    }

    fn draw(&mut self) -> Plan {
        let payer = self.prng.below(BANKS.into()) as u16;
        let parts = [(payer, -1), ((payer + 1) % BANKS, 1)];
        let parts = parts.map(|(bank, change)| (bank, Part::one(self.prng.below(self.accounts) as u32, change)));
        Plan { parts: parts.into(), rolls_back: false }
    }
}

fn transfers(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("transfers");
    group.throughput(Throughput::Elements(USERS));
    for &scheme in Scheme::ALL {
        for accounts in [1_000, 1_000_000, 1_000_000_000] {
            let mut cluster = Cluster {
                rules: Rules::of(scheme),
                accounts: accounts / u64::from(BANKS),
                banks: Default::default(),
                settled: 0,
                prng: Prng::new(1),
            };
            group.bench_function(format!("{scheme}/{accounts}"), |bench| bench.iter(|| cluster.transfer()));
        }
    }
    group.finish();
}

criterion_group!(benches, transfers);
criterion_main!(benches);
