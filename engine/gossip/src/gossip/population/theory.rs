//! Results that the literature predicts.
//!
//! Demers et al. write `t_last` for the metric `rounds`, `t_ave` for `rounds-mean`, s for `residue` and m for
//! `traffic`. The formulas for rounds hold up to a constant. The residue predicted for a coin is also shown for a
//! counter, whose actual residue is lower.

use quorumbench_config::spec::Rounds;
use quorumbench_protocols::gossip::{Acts, Exchange, Interest, Stop, Toss};

use crate::gossip::results::Theory;
use crate::gossip::settings::{Gossip, PartnerChoice, Style, View};

/// Returns the predictions for `nodes` nodes with these rules, which were measured to send `traffic` updates each. Empty
/// where none is published: for partners that refuse, and for lost updates, except with direct mail.
pub(super) fn of(nodes: usize, gossip: &Gossip, traffic: f64) -> Theory {
    let plain = gossip.connection_limit.is_none()
        && gossip.loss == 0.0
        && gossip.newcomers == 0
        && gossip.anti_entropy_every == 0
        && gossip.crash == 0.0
        && gossip.partners == PartnerChoice::Uniform
        && gossip.view == View::Full
        && gossip.rounds == Rounds::Synchronous
        && gossip.acts == Acts::NextCycle;
    match gossip.style {
        Style::DirectMail => {
            Theory { rounds_last: Some(1.0), residue: Some(missed_mail(nodes, gossip)), residue_of_traffic: None }
        }
        _ if !plain => Theory::default(),
        Style::AntiEntropy => Theory {
            rounds_last: (gossip.fanout == 1).then(|| rounds(nodes, gossip.exchange)),
            residue: Some(0.0),
            residue_of_traffic: None,
        },
        // O(log n) rounds and O(n log log n) messages, with constants that nobody has published.
        Style::MedianCounter => Theory::default(),
        // A broadcast tree has no redundancy, and reaches all nodes: section 3 of the Plumtree paper.
        Style::Plumtree => Theory { rounds_last: None, residue: Some(0.0), residue_of_traffic: None },
        Style::Rumor | Style::EagerPush | Style::Mesh => Theory {
            rounds_last: None,
            residue: residue(gossip),
            residue_of_traffic: (gossip.exchange == Exchange::Push).then(|| (-traffic).exp()),
        },
    }
}

/// Returns the share of the nodes that are up at the end, and lack a direct mail: all but those that got it and never crashed.
fn missed_mail(nodes: usize, gossip: &Gossip) -> f64 {
    let cycles = if gossip.lasts_to_the_end() { Gossip::last_cycle(nodes) } else { 1 };
    let stays = 1.0 - gossip.crash;
    let up = (0..cycles).fold(1.0, |up: f64, _| up * stays + gossip.join.min(1.0 - up));
    let never_down = (1.0 - gossip.newcomers as f64 / nodes as f64) * stays.powf(cycles as f64) / up;
    gossip.loss + (1.0 - gossip.loss) * (1.0 - never_down)
}

/// Returns the rounds until every node knows the update. Push: Pittel, *On Spreading a Rumor* (1987). Pull, once half of the
/// nodes know, squares the share that does not know in every round (Demers et al. 1987, section 1.3). Push-pull: Karp et
/// al., *Randomized Rumor Spreading* (2000), section 2.
fn rounds(nodes: usize, exchange: Exchange) -> f64 {
    let n = nodes as f64;
    match exchange {
        Exchange::Push => n.log2() + n.ln(),
        Exchange::Pull => n.log2() + n.ln().log2(),
        Exchange::PushPull => n.ln() / 3_f64.ln() + n.ln().log2(),
    }
}

/// Returns the share s of nodes that never learn the update, by the differential equations of Demers et al. 1987, section
/// 1.4. Push to one partner, with feedback and a coin, gives s = e^-(k+1)(1-s), and a counter comes close to that. Without
/// feedback the equations give s = e^-k(1-s), and for nodes that spread for k cycles, to f partners in each, s = e^-kf(1-s).
/// A node that tosses before it sends does so in one cycle less.
fn residue(gossip: &Gossip) -> Option<f64> {
    let (k, fanout) = (gossip.k as f64, gossip.fanout as f64);
    let told = match (gossip.exchange, gossip.interest) {
        (Exchange::Push, Interest::Feedback) if gossip.fanout == 1 && (gossip.stop == Stop::Coin || gossip.reset) => {
            k + 1.0
        }
        (Exchange::Push, Interest::Blind) if gossip.toss == Toss::Before => (k - 1.0) * fanout,
        (Exchange::Push, Interest::Blind) => k * fanout,
        _ => return None,
    };
    Some(fixed_point(told))
}

/// Returns the least root of s = e^-r(1-s), which is 1 up to r = 1. The iteration rises to it from zero.
fn fixed_point(r: f64) -> f64 {
    if r > 1.0 { (0..1000).fold(0.0, |s: f64, _| (-r * (1.0 - s)).exp()) } else { 1.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roots_and_rounds_are_the_published_ones() {
        // "k = 1: 20 % will miss the rumor; k = 2: only 6 %" (section 1.4).
        assert!((fixed_point(2.0) - 0.203).abs() < 5e-4 && (fixed_point(3.0) - 0.0595).abs() < 5e-4);
        let said = [Exchange::Push, Exchange::Pull, Exchange::PushPull].map(|exchange| rounds(1 << 20, exchange));
        let expected = [33.863, 23.793, 16.412];
        assert!(said.iter().zip(expected).all(|(said, expected)| (said - expected).abs() < 5e-3), "{said:?}");
    }
}
