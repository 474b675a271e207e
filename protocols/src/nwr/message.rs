//! Messages of reads and of the metadata service. Writes use those of the exchange of deltas.

use crate::deltas::message::{body, numbers};
use crate::wire::{Frame, Head, Nanos, Payload, reject, within_reach};

/// `read` is the coordinator's number of a batch of reads, from 1. `committed` has a number for each origin.
#[derive(Debug)]
pub(super) enum Message {
    /// W replicas have the sender's deltas up to this number.
    Report {
        number: u64,
    },
    /// A request for the service's numbers.
    Fetch {
        read: u64,
    },
    /// The service's numbers. `read` is 0 unless they answer a fetch.
    Committed {
        read: u64,
        committed: Vec<u64>,
    },
    /// A request for versions. `committed` is empty without a service.
    Ask {
        read: u64,
        committed: Vec<u64>,
        reads: Payload,
    },
    Versions {
        read: u64,
        versions: Payload,
    },
    WriteBack {
        read: u64,
        versions: Payload,
    },
    WrittenBack {
        read: u64,
    },
    /// A request for an echo. Links keep their order, so a reply that has not come before the echo is lost.
    Ping {
        sent: Nanos,
    },
    Echo {
        sent: Nanos,
    },
}

impl Message {
    /// Lower kinds belong to the exchange of deltas.
    pub(super) const FIRST_KIND: u8 = Self::REPORT;
    const REPORT: u8 = 16;
    const FETCH: u8 = 17;
    const COMMITTED: u8 = 18;
    const ASK: u8 = 19;
    const VERSIONS: u8 = 20;
    const WRITE_BACK: u8 = 21;
    const WRITTEN_BACK: u8 = 22;
    const PING: u8 = 23;
    const ECHO: u8 = 24;

    /// Decodes a frame of a cluster whose service knows so many origins; 0 without a service.
    pub(super) fn read(frame: &Frame, origins: usize) -> Result<Self, &'static str> {
        let Head { kind, words, .. } = frame.head;
        frame.check(0, !matches!(kind, Self::REPORT | Self::FETCH | Self::WRITTEN_BACK | Self::PING | Self::ECHO))?;
        within_reach(&words)?;
        let read = words[0];
        match kind {
            Self::REPORT => Ok(Self::Report { number: words[0] }),
            Self::FETCH => Ok(Self::Fetch { read }),
            Self::COMMITTED => Ok(Self::Committed { read, committed: split(&frame.body, origins)?.0 }),
            Self::ASK => split(&frame.body, origins).map(|(committed, reads)| Self::Ask { read, committed, reads }),
            Self::VERSIONS => Ok(Self::Versions { read, versions: frame.body.clone() }),
            Self::WRITE_BACK => Ok(Self::WriteBack { read, versions: frame.body.clone() }),
            Self::WRITTEN_BACK => Ok(Self::WrittenBack { read }),
            Self::PING => Ok(Self::Ping { sent: Nanos(words[0]) }),
            Self::ECHO => Ok(Self::Echo { sent: Nanos(words[0]) }),
            _ => Err("not a message of quorums"),
        }
    }

    /// Encodes the message, without sender and group.
    pub(super) fn encode(self) -> (Head, Payload) {
        let (kind, word, body) = match self {
            Self::Report { number } => (Self::REPORT, number, Payload::EMPTY),
            Self::Fetch { read } => (Self::FETCH, read, Payload::EMPTY),
            Self::Committed { read, committed } => (Self::COMMITTED, read, body(&committed)),
            Self::Ask { read, committed, reads } if committed.is_empty() => (Self::ASK, read, reads),
            Self::Ask { read, committed, reads } => {
                (Self::ASK, read, body(&committed).pieces().iter().chain(reads.pieces()).cloned().collect())
            }
            Self::Versions { read, versions } => (Self::VERSIONS, read, versions),
            Self::WriteBack { read, versions } => (Self::WRITE_BACK, read, versions),
            Self::WrittenBack { read } => (Self::WRITTEN_BACK, read, Payload::EMPTY),
            Self::Ping { sent } => (Self::PING, sent.0, Payload::EMPTY),
            Self::Echo { sent } => (Self::ECHO, sent.0, Payload::EMPTY),
        };
        (Head { kind, words: [word, 0, 0, 0, 0, 0], ..Head::default() }, body)
    }
}

/// Returns the numbers at the front of a body, and the rest.
fn split(body: &Payload, origins: usize) -> Result<(Vec<u64>, Payload), &'static str> {
    if origins == 0 {
        return Ok((Vec::new(), body.clone()));
    }
    let bytes = origins * size_of::<u64>();
    reject(body.len() < bytes, "the body lacks the number of an origin")?;
    Ok((numbers(&body.slice(0, bytes))?, body.slice(bytes, body.len() - bytes)))
}
