//! `transport.congestion`: one name for the congestion control of TCP and of QUIC.

use quorumbench_transports::socket;

use crate::spec::keys::CONGESTION;
use crate::spec::settings::names::{QuicCongestion, TransportName};
use crate::spec::settings::point::Point;

/// Returns QUIC's congestion control that Linux knows by this name, if quinn has it.
pub(in crate::spec) fn of_quic(name: &str) -> Option<QuicCongestion> {
    match name {
        socket::AUTO => Some(QuicCongestion::default()),
        RENO => Some(QuicCongestion::NewReno),
        name => QuicCongestion::named(name),
    }
}

/// Returns Linux's name for the congestion control that QUIC has if a config gives it this name.
pub fn quic_congestion_name(name: &str) -> &'static str {
    match of_quic(name).unwrap_or_default() {
        QuicCongestion::NewReno => RENO,
        other => other.name(),
    }
}

/// Says that QUIC does not get the congestion control that the config sets for both transports.
pub(in crate::spec) fn note(point: &Point) -> Option<String> {
    let (asked, used) = (&point.transport_options.congestion, point.transport_options.quic_congestion);
    (point.cluster.transport == TransportName::Quic && asked != socket::AUTO && of_quic(asked) != Some(used))
        .then(|| format!("{CONGESTION} \"{asked}\" applies only to TCP, and QUIC uses \"{used}\""))
}

const RENO: &str = "reno";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Spec;

    fn of(settings: &str) -> (Vec<QuicCongestion>, bool) {
        let text = format!("name = 'x'\ncluster.transport = 'quic'\ntransport = {{ {settings} }}");
        let spec = Spec::parse(&text, "x.toml", &[]).unwrap_or_else(|error| panic!("{error}"));
        (spec.points().iter().map(|point| point.transport_options.quic_congestion).collect(), spec.note().is_some())
    }

    #[test]
    fn quic_follows_the_congestion_control_of_tcp_or_says_that_it_does_not() {
        use QuicCongestion::{Bbr, Cubic, NewReno};
        assert_eq!(of(""), (vec![Cubic], false));
        assert_eq!(of("congestion = ['reno', 'cubic', 'bbr']"), (vec![NewReno, Cubic, Bbr], false));
        assert_eq!(of("quic_congestion = 'bbr'"), (vec![Bbr], false));
        assert_eq!(of("congestion = 'htcp'"), (vec![Cubic], true));
        assert_eq!(of("congestion = 'bbr', quic_congestion = 'cubic'"), (vec![Cubic], true));
    }
}
