//! Eager push, messages with a size limit, and streams: settings that they exclude.

use quorumbench_config::spec::checks::conflict::{Conflict, excluded};
use quorumbench_config::spec::keys::{ARRIVAL, BANDWIDTH, NIC, NODES, RATE, STREAM, TRANSPORT};
use quorumbench_config::spec::{Key, Point, TransportName, Value, size_text};
use quorumbench_protocols::Head;
use quorumbench_protocols::gossip::{Exchange, Interest};

use crate::gossip::broadcast::Broadcast;
use crate::gossip::keys::{
    ACTS, ANTI_ENTROPY_EVERY, CONNECTION_LIMIT, CRASH, EXCHANGE, GOSSIP_PAYLOAD, INTEREST, LATENCY, MAX_MESSAGE,
    NEWCOMERS, ORIGIN_FANOUT, PARTNERS, RUMORS, STOP, STYLE, VALIDATION,
};

pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    let broadcast = Broadcast::of(point)?;
    let gossip = &broadcast.gossip;
    let by = match () {
        () if broadcast.rate.is_some() => &STREAM,
        () if broadcast.is_eager() => &STYLE,
        () => &MAX_MESSAGE,
    };
    let setting = |key: &Key| format!("{key} {}", point.coordinate(key).map(Value::to_toml).unwrap_or_default());
    let refuse = |keys: [&'static Key; 2], why: &str, help: String| {
        Some(Conflict { keys, message: format!("{} with {}: {why}", setting(keys[0]), setting(keys[1])), help })
    };
    let blind = format!("{INTEREST} to \"blind\" and {EXCHANGE} to \"push\"");
    let smallest = Head::BYTES + broadcast.entry_bytes();
    match () {
        () if point.cluster.transport == TransportName::Population => {
            refuse([by, &TRANSPORT], "its nodes exchange no messages", "use \"sim\", or a real transport".into())
        }
        () if !gossip.style.is_rumor() => {
            let help = format!("set {STYLE} to \"eager-push\" or \"mesh\"; or to \"rumor\", {blind}");
            refuse([by, &STYLE], "it needs blind push", help)
        }
        () if gossip.interest != Interest::Blind => {
            refuse([by, &INTEREST], &format!("it needs blind push with {STYLE} \"rumor\""), format!("set {blind}"))
        }
        () if gossip.exchange != Exchange::Push => {
            refuse([by, &EXCHANGE], "it needs blind push", format!("set {blind}"))
        }
        () if broadcast.max_message.is_some_and(|bytes| bytes < smallest) => {
            let help = format!("with its headers, one takes \"{}\"", size_text(smallest as u64));
            refuse([&MAX_MESSAGE, &GOSSIP_PAYLOAD], "no update fits into a message", help)
        }
        () if broadcast.origin_fanout >= point.cluster.nodes => {
            let help = format!("it can be at most {}", point.cluster.nodes - 1);
            refuse([&ORIGIN_FANOUT, &NODES], "there are not so many other nodes", help)
        }
        () if !point.load.arrival.is_open() => {
            refuse([&ARRIVAL, &STREAM], "no origin waits for a response", "use \"poisson\" or \"constant\"".into())
        }
        () if point.has_auto_rate() && point.is_virtual() && broadcast.capacity().is_none() => {
            let own = if broadcast.is_eager() { &VALIDATION } else { &MAX_MESSAGE };
            refuse([&RATE, &TRANSPORT], "nothing limits the throughput", format!("set {NIC}, {BANDWIDTH} or {own}"))
        }
        () if broadcast.rate.is_some() && gossip.rumors > 1 => {
            refuse([&RUMORS, &STREAM], "the rate sets the number of updates", "leave it out".into())
        }
        () => {
            let lacking =
                [&STOP, &PARTNERS, &LATENCY, &CRASH, &NEWCOMERS, &ANTI_ENTROPY_EVERY, &CONNECTION_LIMIT, &ACTS];
            excluded(point, &lacking, by, &format!("{}, which does not support it", setting(by)))
        }
    }
}
