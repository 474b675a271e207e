//! Convergence of replicas that are updated separately: data types and databases in virtual rounds.
//!
//! The replicas are those of [`quorumbench_protocols::reconcile`], and their messages are real bytes. In each round,
//! randomly chosen replicas are updated, and every replica synchronizes once. Rounds are the only clock, so results
//! follow from the seed and are the same on any machine.
//!
//! ```
//! use std::sync::atomic::AtomicBool;
//!
//! use quorumbench_families::stores::crdt::converge;
//! use quorumbench_config::spec::Spec;
//!
//! quorumbench_harness::family::install([&quorumbench_families::stores::FAMILY]);
//! let config = r#"
//!     name = "doctest"
//!     cluster = { protocol = "crdt", transport = "sim", nodes = 8 }
//!     crdt = { type = "g-counter", topology = "ring" }
//!     replication = { updates = 50, trials = 3 }
//! "#;
//! let spec = Spec::parse(config, "doctest.toml", &[])?;
//! let convergence = converge(&spec.points()[0], 1, 1, &AtomicBool::new(false), &mut |_| ()).expect("nobody stops it");
//! assert_eq!(convergence.rounds.expect("all agreed").max, 4.0, "half way round");
//! # Ok::<(), quorumbench_config::spec::SpecError>(())
//! ```

mod tally;
mod topology;
mod trial;
mod workload;
mod world;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

use quorumbench_config::spec::Point;
use quorumbench_harness::runner::parallel;
use quorumbench_protocols::crdt::{Crdt, GCounter, LwwMap, MapUpdate, OrSet, PnCounter};
use quorumbench_protocols::reconcile::{
    ByDelta, ByOperation, ByState, Database, DatabaseOptions, Deletion, DeltaOptions, Digest, Replica,
};
use quorumbench_protocols::{NodeId, Prng};
use trial::{Plan, Remains, Trial};
use workload::{Drawn, key, value};

use super::results::Convergence;
use crate::stores::name::DATABASE_PROTOCOL;
use crate::stores::settings::{self, CrdtType, DeletionName, DigestName, Replication, SyncName};

/// Runs the trials of a point of `crdt` or `database` on `threads` threads. The randomness of a trial follows from `seed`
/// and its number. Returns `None` if `interrupted`.
///
/// Calls `progress` every few milliseconds, on the calling thread, with the number of finished trials.
pub fn converge(
    point: &Point,
    seed: u64,
    threads: usize,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(usize),
) -> Option<Convergence> {
    let seeds = Prng::new(seed);
    let data = settings::Crdt::of(point).data;
    let one = |index: usize, go_on: &dyn Fn() -> bool| {
        let mut prng = seeds.fork(index as u64);
        match (point.cluster.protocol, data) {
            (protocol, _) if protocol == DATABASE_PROTOCOL => database(point, &prng, go_on),
            (_, CrdtType::GCounter) => crdt::<GCounter>(point, &mut prng, go_on),
            (_, CrdtType::PnCounter) => crdt::<PnCounter>(point, &mut prng, go_on),
            (_, CrdtType::OrSet) => crdt::<OrSet>(point, &mut prng, go_on),
            (_, CrdtType::LwwMap) => crdt::<LwwMap>(point, &mut prng, go_on),
        }
    };
    // Sorted by number, whichever trial ended first, so that floating-point sums are the same to the last bit.
    let mut all = BTreeMap::new();
    let mut take = |index, trial| _ = all.insert(index, trial);
    let finished = parallel::run(Replication::of(point).trials, threads, interrupted, progress, &|| &one, &mut take);
    finished.then(|| tally::convergence(point.cluster.nodes, &all.into_values().collect::<Vec<_>>()))
}

fn crdt<C: Crdt + Drawn>(point: &Point, prng: &mut Prng, go_on: &dyn Fn() -> bool) -> Option<Trial> {
    let crdt = settings::Crdt::of(point);
    match crdt.sync {
        SyncName::State => crdt_by::<C, _>(point, prng, go_on, &ByState::<C>::new),
        SyncName::Op => crdt_by::<C, _>(point, prng, go_on, &ByOperation::<C>::new),
        SyncName::Delta => {
            let options = DeltaOptions {
                avoid_back_propagation: crdt.avoid_back_propagation,
                remove_redundant: crdt.remove_redundant,
                buffer: crdt.buffer.unwrap_or(usize::MAX),
            };
            crdt_by::<C, _>(point, prng, go_on, &|id| ByDelta::<C>::new(id, options))
        }
    }
}

fn crdt_by<C: Drawn, R: Replica<Update = C::Update>>(
    point: &Point,
    prng: &mut Prng,
    go_on: &dyn Fn() -> bool,
    replica: &dyn Fn(NodeId) -> R,
) -> Option<Trial> {
    let (crdt, replication, nodes) = (&settings::Crdt::of(point), &Replication::of(point), point.cluster.nodes);
    let links = topology::links(crdt, nodes, prng);
    let newcomer = topology::links_of_a_newcomer(crdt, nodes, prng);
    let plan = Plan {
        replication,
        nodes,
        links,
        newcomer,
        begin: 0,
        replica: &|id, _| replica(id),
        draw: &|prng| C::draw(prng, replication),
        deletions: Vec::new(),
        remains: &|_| None,
    };
    trial::run(&plan, prng, go_on)
}

fn database(point: &Point, prng: &Prng, go_on: &dyn Fn() -> bool) -> Option<Trial> {
    let (replication, rules, nodes) = (&Replication::of(point), &settings::Database::of(point), point.cluster.nodes);
    let options = DatabaseOptions { digest: digest(rules), deletion: deletion(rules) };
    // The initial items must not count as recent updates.
    let begin = rules.window as u64 + 2;
    let doomed = replication.elements..replication.elements + rules.deletions;
    let replica = |id: NodeId, seed: u64| {
        let mut replica = Database::new(id, options, seed);
        if (id.0 as usize) < nodes {
            replica.load((0..doomed.end).map(|number| (key(number), value(0, replication.payload))));
        }
        // Sets the replica's clock.
        replica.tick(begin, &mut Vec::new());
        replica
    };
    let remains = |replicas: &[Database]| {
        let back = doomed.clone().filter(|&number| replicas[0].has(&key(number))).count();
        Some(Remains {
            resurrected: (rules.deletions > 0).then(|| back as f64 / rules.deletions as f64),
            certificates: replicas.iter().map(Database::certificates).sum::<usize>() as f64 / replicas.len() as f64,
            wholes: replicas.iter().map(Database::wholes).sum(),
        })
    };
    let plan = Plan {
        replication,
        nodes,
        links: topology::everybody(nodes),
        newcomer: (0..nodes).collect(),
        begin,
        replica: &replica,
        draw: &|prng| {
            let number = prng.below(replication.elements as u64) as usize;
            MapUpdate::Put(key(number), value(prng.next_u64(), replication.payload))
        },
        deletions: doomed.clone().map(|number| MapUpdate::Remove(key(number))).collect(),
        remains: &remains,
    };
    trial::run(&plan, prng, go_on)
}

fn digest(rules: &settings::Database) -> Digest {
    match rules.digest {
        DigestName::Whole => Digest::Whole,
        DigestName::Checksum => Digest::Checksum,
        DigestName::Recent => Digest::Recent { window: rules.window as u64 },
        DigestName::PeelBack => Digest::PeelBack { batch: rules.peel },
    }
}

fn deletion(rules: &settings::Database) -> Deletion {
    let retention = rules.retention as u64;
    match rules.deletion {
        DeletionName::None => Deletion::None,
        DeletionName::Certificates => Deletion::Certificates { retention },
        DeletionName::Dormant => Deletion::Dormant { retention, dormant: rules.dormant as u64, sites: rules.sites },
    }
}
