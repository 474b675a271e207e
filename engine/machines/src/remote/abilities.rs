//! Limits that the hosts set for the transports: rings of `io_uring`, and the size of datagrams.

use std::net::IpAddr;

use quorumbench_config::spec::Point;

use super::message::Question;
use super::{Host, Hosts, in_parallel};

impl Hosts {
    /// Explains why some host cannot have a ring for each of its nodes in one of these points; `None` if all can.
    pub fn missing_rings(&self, points: &[Point]) -> Option<String> {
        let with_rings = points.iter().filter(|point| !point.cluster.protocol.is_system());
        let points: Vec<_> = with_rings.map(|point| self.as_cluster(point)).collect();
        let placed: Vec<_> = points.iter().map(|point| (point, self.places(point))).collect();
        let probe = |&host: &usize| {
            let connections = |(point, places): &(&Point, Vec<usize>)| -> Vec<usize> {
                let replicas = point.replica_nodes();
                let nodes = (0..places.len()).filter(|&node| places[node] == host);
                // Two replicas have a control connection too.
                nodes.map(|node| if node < replicas { places.len() - 1 + replicas - 1 } else { replicas }).collect()
            };
            let connections = placed.iter().map(connections).max_by_key(|rings| rings.iter().sum::<usize>())?;
            self.all[host].connection.ask::<()>(Question::Rings { connections }).err()
        };
        let hosts: Vec<usize> = (0..self.all.len()).collect();
        in_parallel(&hosts, probe).into_iter().flatten().next().map(|why| why.to_string())
    }

    /// Returns the largest datagram that the routes between all hosts take; `None` if no host can tell. Hosts are asked only
    /// once, so that all points have the same, whatever the kernels learn about their routes meanwhile.
    pub(super) fn datagram_bytes(&self) -> Option<usize> {
        *self.datagram_bytes.get_or_init(|| {
            let to: Vec<IpAddr> = self.all.iter().map(|host| host.address).collect();
            let ask = |host: &Host| host.connection.ask::<Option<usize>>(Question::Datagram { to: to.clone() }).ok()?;
            in_parallel(&self.all, ask).into_iter().flatten().min()
        })
    }
}
