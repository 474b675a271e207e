//! Settings of the network, and of its single links.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::spec::settings::names::{Emulation, JitterDistribution, Mover};
use crate::spec::settings::regions::Regions;

/// `[network]`: links of the virtual network, or emulated on the real one. Each link delivers in order, as a connection
/// does, except for frames that are deliberately reordered.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Network {
    /// Emulation of slower or lossy links on a real transport.
    pub emulation: Emulation,
    /// Component that forwards the packets of an emulated link.
    pub mover: Mover,
    /// Longest packet on an emulated link, IP header included.
    pub mtu: usize,
    /// Link between two replicas of one region, without overrides.
    pub usual: Way,
    /// Delay between a client and a replica of its region, in one direction.
    pub client_delay: Duration,
    /// Round-trip times between regions; `None` for a single region.
    pub round_trips: Option<Regions>,
    /// Overrides for single links; the later one wins.
    pub links: Vec<Link>,
}

/// Overrides from one table, for the links that it selects. Absent fields come from `[network]` or an earlier table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Link {
    /// Sending nodes.
    pub from: LinkEnd,
    /// Receiving nodes.
    pub to: LinkEnd,
    /// Replaces [`Way::delay`], whatever the regions of the two ends.
    pub delay: Option<Duration>,
    /// Replaces [`Way::jitter`].
    pub jitter: Option<Duration>,
    /// Replaces [`Way::jitter_distribution`].
    pub jitter_distribution: Option<JitterDistribution>,
    /// Replaces [`Way::loss`].
    pub loss: Option<f64>,
    /// Replaces [`Way::loss_burst`].
    pub loss_burst: Option<f64>,
    /// Replaces [`Way::reorder`].
    pub reorder: Option<f64>,
    /// Replaces [`Way::reorder_delay`].
    pub reorder_delay: Option<Duration>,
    /// Replaces [`Way::bandwidth`]; `Some(None)` removes the limit.
    pub bandwidth: Option<Option<usize>>,
}

/// Nodes at one end of the selected links.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkEnd {
    /// Every node.
    Any,
    /// Every replica.
    Replicas,
    /// Every client.
    Clients,
    /// A single replica, by its id.
    Replica(u32),
}

/// Properties of one directed link.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Way {
    /// Delay in one direction.
    pub delay: Duration,
    /// Mean of the random delay added to it.
    pub jitter: Duration,
    /// Distribution of the jitter.
    pub jitter_distribution: JitterDistribution,
    /// Share of packets lost; for gossip, of messages.
    pub loss: f64,
    /// Mean length of a run of losses, relative to independent losses.
    pub loss_burst: f64,
    /// Share that is held back and overtaken by later traffic.
    pub reorder: f64,
    /// Time for which reordered traffic is held back.
    pub reorder_delay: Duration,
    /// Bytes a second; `None` for unlimited.
    pub bandwidth: Option<usize>,
}

impl Link {
    pub(in crate::spec) fn is_about(&self, from: usize, to: usize, replicas: usize) -> bool {
        self.from.is(from, replicas) && self.to.is(to, replicas)
    }

    /// Applies the overrides to `way`.
    pub(in crate::spec) fn over(&self, way: Way) -> Way {
        Way {
            delay: self.delay.unwrap_or(way.delay),
            jitter: self.jitter.unwrap_or(way.jitter),
            jitter_distribution: self.jitter_distribution.unwrap_or(way.jitter_distribution),
            loss: self.loss.unwrap_or(way.loss),
            loss_burst: self.loss_burst.unwrap_or(way.loss_burst),
            reorder: self.reorder.unwrap_or(way.reorder),
            reorder_delay: self.reorder_delay.unwrap_or(way.reorder_delay),
            bandwidth: self.bandwidth.unwrap_or(way.bandwidth),
        }
    }
}

impl LinkEnd {
    fn is(self, node: usize, replicas: usize) -> bool {
        match self {
            Self::Any => true,
            Self::Replicas => node < replicas,
            Self::Clients => node >= replicas,
            Self::Replica(id) => node == id as usize && node < replicas,
        }
    }
}
