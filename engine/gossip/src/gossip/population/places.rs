//! Positions of nodes, and the probability of partners by distance.

use quorumbench_protocols::gossip::Places;

use crate::gossip::settings::{Gossip, PartnerChoice};

/// Returns a ring or a grid of `nodes` nodes, where a partner at distance d is chosen with a probability proportional to
/// d^-a; `None` if distance does not matter.
pub fn places(nodes: usize, gossip: &Gossip) -> Option<Places> {
    let side = match gossip.partners {
        PartnerChoice::Ring => nodes,
        PartnerChoice::Grid => nodes.isqrt(),
        _ => return None,
    };
    let weight = |distance: u32| ((NEXT_DOOR * f64::from(distance).powf(-gossip.exponent)) as u64).max(1);
    Some(Places::new(nodes as u32, side as u32, weight))
}

/// Weight of partners at distance 1: so large that rounding the other weights down hardly matters.
const NEXT_DOOR: f64 = (1_u64 << 62) as f64;
