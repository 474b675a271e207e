//! Epidemics over a population: gossip's rules applied to bitsets and arrays, for millions of nodes in memory.
//!
//! The protocols are those of Demers et al., *Epidemic Algorithms for Replicated Database Maintenance* (PODC 1987):
//! direct mail (section 1.2), anti-entropy (1.3) and rumor mongering (1.4); the median-counter algorithm of Karp et al.
//! (FOCS 2000); and Plumtree, of Leitão et al. (SRDS 2007). By default each node acts once per round, on what it knew
//! when the round began. Time is counted in rounds only, so the results are the same on any machine.
//!
//! ```
//! use quorumbench_gossip::gossip::population::Population;
//! use quorumbench_gossip::gossip::settings::Gossip;
//! use quorumbench_config::spec::Spec;
//! use quorumbench_protocols::Prng;
//!
//! quorumbench_harness::family::install([&quorumbench_gossip::gossip::FAMILY]);
//! let config = r#"
//!     name = "doctest"
//!     cluster = { protocol = "gossip", transport = "population", nodes = 1000 }
//!     gossip = { style = "anti-entropy", exchange = "push-pull" }
//! "#;
//! let spec = Spec::parse(config, "doctest.toml", &[])?;
//! let point = &spec.points()[0];
//! let gossip = Gossip::of(point);
//! let mut population = Population::new(point.cluster.nodes, &gossip);
//! let trial = population.trial(Prng::new(1), &|| true).expect("nobody stops it");
//! assert_eq!(trial.reached(), 1000, "anti-entropy reaches everyone");
//! # Ok::<(), quorumbench_config::spec::SpecError>(())
//! ```

mod asynchronous;
mod bits;
mod history;
mod interest;
mod mail;
mod median;
mod members;
mod newcomers;
mod partners;
mod places;
mod plumtree;
mod spread;
mod theory;
mod timed;
mod trial;
mod trials;
mod trips;
mod update;
mod views;
mod wheel;

pub(crate) use asynchronous::PARTS;
use median::Median;
pub use median::stages;
pub(crate) use members::Members;
pub use places::places;
use plumtree::Tree;
use quorumbench_protocols::Prng;
use spread::Spread;
pub(crate) use timed::{Timings, TrialTimes};
pub use trial::EpidemicTrial;
pub use trials::{Summary, Tally, summary};
pub use trials::{TrialProgress, epidemic};
pub(crate) use trials::{add_each, epidemic_of};

use crate::gossip::settings::{Gossip, Style};

/// Nodes that run one epidemic after the other.
#[derive(Clone, Debug)]
pub struct Population<'a> {
    nodes: usize,
    gossip: &'a Gossip,
    algorithm: Algorithm<'a>,
}

/// Algorithm that spreads the update.
#[derive(Clone, Debug)]
enum Algorithm<'a> {
    Mail,
    Contacts(Spread<'a>),
    Median(Median<'a>),
    Tree(Tree<'a>),
}

impl<'a> Population<'a> {
    /// Creates a population of `nodes` nodes with these rules.
    pub fn new(nodes: usize, gossip: &'a Gossip) -> Self {
        let algorithm = match gossip.style {
            Style::DirectMail => Algorithm::Mail,
            Style::AntiEntropy | Style::Rumor | Style::EagerPush | Style::Mesh => {
                Algorithm::Contacts(Spread::new(nodes, gossip))
            }
            Style::MedianCounter => Algorithm::Median(Median::new(nodes, gossip)),
            Style::Plumtree => Algorithm::Tree(Tree::new(nodes, gossip)),
        };
        Self { nodes, gossip, algorithm }
    }

    /// Runs one epidemic from beginning to end. Returns `None` if `go_on`, called in every cycle, returns false.
    pub fn trial(&mut self, mut prng: Prng, go_on: &dyn Fn() -> bool) -> Option<EpidemicTrial> {
        match &mut self.algorithm {
            Algorithm::Mail => mail::trial(self.nodes, self.gossip, &mut prng, go_on),
            Algorithm::Contacts(spread) => spread.trial(prng, go_on),
            Algorithm::Median(median) => median.trial(prng, go_on),
            Algorithm::Tree(tree) => tree.trial(prng, go_on),
        }
    }
}
