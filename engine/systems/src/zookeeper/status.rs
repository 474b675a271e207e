//! The questions of four letters, which a member of `ZooKeeper` answers with lines of text before it closes the connection.

use std::io;

use crate::adapter::{MemberStatus, SessionBuffers, SystemReply, SystemRequest, SystemSession, SystemSettings};

struct StatusQuestion {
    word: &'static str,
    /// Parses an answer; `None` while it is not whole.
    reply_in: fn(&str) -> Option<SystemReply>,
    /// The id of the open request.
    id: Option<u64>,
    is_used: bool,
}

pub(super) fn role_question() -> Box<dyn SystemSession> {
    question("srvr", reply_in)
}

pub(super) fn heap_question(_: &SystemSettings) -> Box<dyn SystemSession> {
    question("envi", |text| {
        let mib: u64 = value(text, "os.memory.max=")?.strip_suffix("MB")?.parse().ok()?;
        Some(SystemReply::Status(MemberStatus { heap_bytes: mib.checked_mul(1 << 20), ..MemberStatus::default() }))
    })
}

pub(super) fn connections_question(_: &SystemSettings) -> Box<dyn SystemSession> {
    question("conf", |text| {
        let max_connections = Some(value(text, "maxClientCnxns=")?.parse().ok()?).filter(|&most| most > 0);
        Some(SystemReply::Status(MemberStatus { max_connections, ..MemberStatus::default() }))
    })
}

pub(super) fn data_question(_: &SystemSettings) -> Box<dyn SystemSession> {
    question("mntr", |text| {
        let number = |name| value(text, name)?.parse::<u64>().ok();
        snapshot_of(number("zk_znode_count\t")?, number("zk_approximate_data_size\t")?)
    })
}

/// Guesses the size of the data from the number of nodes, for a member that does not respond to `mntr`.
pub(super) fn nodes_question(_: &SystemSettings) -> Box<dyn SystemSession> {
    question("srvr", |text| {
        let nodes: u64 = value(text, "Node count: ")?.parse().ok()?;
        snapshot_of(nodes, nodes.checked_mul(GUESSED_DATA_BYTES)?)
    })
}

fn snapshot_of(nodes: u64, data_bytes: u64) -> Option<SystemReply> {
    let snapshot_bytes = nodes.checked_mul(SNAPSHOT_NODE_BYTES)?.checked_add(data_bytes);
    Some(SystemReply::Status(MemberStatus { snapshot_bytes, ..MemberStatus::default() }))
}

fn question(word: &'static str, reply_in: fn(&str) -> Option<SystemReply>) -> Box<dyn SystemSession> {
    Box::new(StatusQuestion { word, reply_in, id: None, is_used: false })
}

impl SystemSession for StatusQuestion {
    fn request(&mut self, id: u64, _: SystemRequest<'_>, buffers: &mut SessionBuffers) {
        buffers.output.extend_from_slice(self.word.as_bytes());
        (self.id, self.is_used) = (Some(id), true);
    }

    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        if buffers.input.len() > MAX_BYTES {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "its response is not ZooKeeper's"));
        }
        if let Some(reply) = (self.reply_in)(&String::from_utf8_lossy(&buffers.input)) {
            buffers.replies.extend(self.id.take().map(|id| (id, reply)));
        }
        Ok(())
    }

    fn is_ready(&self) -> bool {
        !self.is_used
    }
}

/// Parses the answer to `srvr`.
fn reply_in(text: &str) -> Option<SystemReply> {
    if text.contains("not currently serving") {
        return Some(SystemReply::Status(MemberStatus::default()));
    }
    if text.contains("not in the whitelist") {
        return Some(SystemReply::Failed(
            "it does not respond to `srvr`; add that to its 4lw.commands.whitelist".into(),
        ));
    }
    let value = |name| value(text, name);
    let (mode, zxid) = (value("Mode: ")?, u64::from_str_radix(value("Zxid: 0x")?, 16).ok()?);
    Some(SystemReply::Status(MemberStatus {
        serves: mode != "read-only",
        leads: ["leader", "standalone"].contains(&mode),
        term: zxid >> 32,
        applied: zxid,
        version: value("Zookeeper version: ")?.split(['-', ',']).next()?.into(),
        ..MemberStatus::default()
    }))
}

/// Returns the rest of the first whole line that begins with `name`.
fn value<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.split_inclusive('\n').find_map(|line| line.strip_prefix(name)?.strip_suffix('\n'))
}

/// The bytes of a node in a snapshot, besides its path and its value.
pub(super) const SNAPSHOT_NODE_BYTES: u64 = 80;
/// The path and the value of a node whose size is unknown.
const GUESSED_DATA_BYTES: u64 = 1 << 10;
const MAX_BYTES: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_counts_once_its_mode_is_whole() {
        let text = "Zookeeper version: 3.8.0-abc, built on x\nOutstanding: 0\nZxid: 0x200000007\nMode: leader\n";
        assert!((0..text.len()).all(|end| reply_in(&text[..end]).is_none()));
        let (version, applied) = ("3.8.0".into(), 0x2_0000_0007);
        let expected = MemberStatus { serves: true, leads: true, term: 2, applied, version, ..MemberStatus::default() };
        assert_eq!(reply_in(text), Some(SystemReply::Status(expected)));
    }
}
