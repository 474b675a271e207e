//! Notes before a run of gossip, about settings whose results are easy to misread.

use quorumbench_config::spec::keys::LOSS;
use quorumbench_config::spec::metrics::TradeOff;
use quorumbench_config::spec::{Point, Spec};
use quorumbench_node::virtual_time::nics::PACKET_BYTES;

use super::duration;
use super::metrics::TRADE_OFF;
use super::settings::Gossip;

pub(super) fn notes(spec: &Spec) -> Vec<String> {
    let mut notes = duration::notes(spec);
    let points = spec.points();
    let any = |is: fn(&Point) -> bool| points.iter().any(|point| point.cluster.protocol.is_gossip() && is(point));
    let TradeOff { cost, cost_while_spreading, .. } = TRADE_OFF;
    let asked = || format!("{} {}", spec.resolved()["question"], spec.slo().unwrap_or_default());
    if any(|point| !point.is_stream()) && asked().to_lowercase().replace('_', "-").contains(cost_while_spreading) {
        notes.push(format!(
            "{cost_while_spreading} falls when an update spreads more slowly; settings are ranked by {cost} instead, which an \
             SLO should limit too"
        ));
    }
    if any(|point| point.network.usual.loss > 0.0 && Gossip::of(point).payload as u64 > PACKET_BYTES) {
        notes.push(format!(
            "{LOSS} drops whole messages of gossip, however many packets they have; TCP would instead send lost packets again, \
             and slow down"
        ));
    }
    notes
}
