//! Senders and recipients of an update, remembered for rules that choose partners by them.

use crate::gossip::settings::PartnerChoice;

/// Memory of all nodes.
#[derive(Clone, Debug)]
pub(super) enum History {
    /// Empty, because partners do not depend on it.
    Nothing,
    /// Sender from which each node got the update; the node itself if there is none.
    Senders(Vec<u32>),
    /// Recipients to which each node sent the update.
    Sent(Vec<Vec<u32>>),
    /// Sender and recipients of each node, in one list.
    Both(Vec<Vec<u32>>),
}

impl History {
    pub(super) fn new(nodes: usize, partners: PartnerChoice) -> Self {
        match partners {
            PartnerChoice::NotSender => Self::Senders((0..nodes as u32).collect()),
            PartnerChoice::NotSent => Self::Sent(vec![Vec::new(); nodes]),
            PartnerChoice::NotSenderNorSent => Self::Both(vec![Vec::new(); nodes]),
            _ => Self::Nothing,
        }
    }

    pub(super) fn clear(&mut self) {
        match self {
            Self::Nothing => {}
            Self::Senders(senders) => (0..).zip(senders).for_each(|(node, sender)| *sender = node),
            Self::Sent(sent) | Self::Both(sent) => sent.iter_mut().for_each(Vec::clear),
        }
    }

    pub(super) fn forget(&mut self, node: u32) {
        match self {
            Self::Nothing => {}
            Self::Senders(senders) => senders[node as usize] = node,
            Self::Sent(sent) | Self::Both(sent) => sent[node as usize].clear(),
        }
    }

    /// Returns whether `node` prefers other partners to this one.
    #[inline]
    pub(super) fn avoids(&self, node: u32, partner: u32) -> bool {
        match self {
            Self::Nothing => false,
            Self::Senders(senders) => senders[node as usize] == partner,
            Self::Sent(sent) | Self::Both(sent) => sent[node as usize].contains(&partner),
        }
    }

    /// Records that the update was sent. `is_new` is set if it arrived and the recipient lacked it.
    #[inline]
    pub(super) fn note(&mut self, from: u32, to: u32, is_new: bool) {
        if is_new && let Self::Both(met) = self {
            met[to as usize].push(from);
        }
        match self {
            Self::Nothing => {}
            Self::Senders(senders) => {
                if is_new {
                    senders[to as usize] = from;
                }
            }
            Self::Sent(sent) | Self::Both(sent) => {
                let sent = &mut sent[from as usize];
                if !sent.contains(&to) {
                    sent.push(to);
                }
            }
        }
    }
}
