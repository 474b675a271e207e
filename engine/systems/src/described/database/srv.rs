//! The members and options behind the name in `mongodb+srv://`, by the drivers' specification "Initial DNS Seedlist Discovery".

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;
use std::{fs, io};

use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, TYPE};

use crate::adapter::secret::random_number;

/// The records of a name.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Seeds {
    /// Each member as `HOST:PORT`, in a fixed order.
    pub(super) members: Vec<String>,
    /// Options in the form of a URL's query.
    pub(super) options: String,
}

/// Asks this machine's name servers, until one responds.
pub(super) fn look_up(name: &str) -> io::Result<Seeds> {
    let config = fs::read_to_string("/etc/resolv.conf")?;
    let servers = config.lines().filter_map(|line| line.strip_prefix("nameserver")?.trim().parse::<IpAddr>().ok());
    let mut seeds = Err(io::Error::other("this machine has no name server"));
    for server in servers {
        seeds = seeds.or_else(|_| look_up_at(SocketAddr::new(server, 53), name));
    }
    seeds
}

fn look_up_at(server: SocketAddr, name: &str) -> io::Result<Seeds> {
    let mut members = Vec::new();
    // A forged record must not lead the password to a stranger.
    let domain = name.split_once('.').filter(|(_, parent)| parent.contains('.')).map_or(name, |(_, parent)| parent);
    for record in ask(server, &format!("_mongodb._tcp.{name}"), TYPE::SRV)? {
        let RData::SRV(record) = record else { continue };
        let host = record.target.to_string().to_ascii_lowercase();
        if !host.ends_with(&format!(".{}", domain.to_ascii_lowercase())) {
            return Err(io::Error::other("a record names a host in another domain"));
        }
        members.push(format!("{host}:{}", record.port));
    }
    if members.is_empty() {
        return Err(io::Error::other("it has no SRV record"));
    }
    members.sort_unstable();
    let text = |record| if let RData::TXT(text) = record { String::try_from(text).ok() } else { None };
    Ok(Seeds { members, options: ask(server, name, TYPE::TXT)?.into_iter().find_map(text).unwrap_or_default() })
}

fn ask(server: SocketAddr, name: &str, kind: TYPE) -> io::Result<Vec<RData<'static>>> {
    let mut query = Packet::new_query(random_number()? as u16);
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    query.questions.push(Question::new(
        Name::new(name).map_err(io::Error::other)?,
        kind.into(),
        CLASS::IN.into(),
        false,
    ));
    *query.opt_mut() = Some(simple_dns::rdata::OPT { opt_codes: Vec::new(), udp_packet_size: MAX_BYTES, version: 0 });
    let socket = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" })?;
    socket.connect(server)?;
    socket.set_read_timeout(Some(PATIENCE))?;
    socket.send(&query.build_bytes_vec().map_err(io::Error::other)?)?;
    let mut bytes = [0; MAX_BYTES as usize];
    let length = socket.recv(&mut bytes)?;
    let reply = Packet::parse(&bytes[..length]).map_err(io::Error::other)?;
    if reply.id() != query.id() || reply.has_flags(PacketFlag::TRUNCATION) {
        return Err(io::Error::other("the name server's reply is truncated, or is for another query"));
    }
    Ok(reply.answers.into_iter().map(|record| record.rdata.into_owned()).collect())
}

const MAX_BYTES: u16 = 4096;
const PATIENCE: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use simple_dns::ResourceRecord;
    use simple_dns::rdata::{SRV, TXT};

    use super::*;

    /// Looks a name up at a server whose records name these hosts.
    fn seeds(hosts: [&'static str; 2]) -> io::Result<Seeds> {
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        let server = socket.local_addr()?;
        socket.set_read_timeout(Some(PATIENCE))?;
        std::thread::spawn(move || {
            let mut bytes = [0; 512];
            while let Ok((length, client)) = socket.recv_from(&mut bytes) {
                let mut reply = Packet::parse(&bytes[..length]).expect("a query").into_reply();
                let Question { qname, qtype, .. } = reply.questions[0].clone();
                let srv = |host| RData::SRV(SRV { priority: 0, weight: 0, port: 7, target: Name::new_unchecked(host) });
                let text = RData::TXT(TXT::new().with_string("authSource=users").expect("a short text"));
                let records = if qtype == TYPE::SRV.into() { hosts.map(srv).to_vec() } else { vec![text] };
                reply
                    .answers
                    .extend(records.into_iter().map(|it| ResourceRecord::new(qname.clone(), CLASS::IN, 1, it)));
                socket.send_to(&reply.build_bytes_vec().expect("a reply"), client).expect("it is sent");
            }
        });
        look_up_at(server, "db.team.example")
    }

    #[test]
    fn the_records_give_the_members_and_options_unless_one_leaves_the_domain() {
        let members = vec!["a.team.example:7".into(), "b.team.example:7".into()];
        let found = seeds(["b.team.example", "a.team.example"]).expect("records");
        assert_eq!(found, Seeds { members, options: "authSource=users".into() });
        assert!(seeds(["a.team.example", "a.otherteam.example"]).is_err());
    }
}
