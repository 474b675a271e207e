//! Choices that the papers leave to an implementation. Each can decide a comparison, so it is a setting for all protocols alike.

use quorumbench_protocols::CommitNotice;

use crate::spec::settings::names::names;
use crate::spec::settings::point::Point;

names! {
    /// A value of `cluster.commit_notice`.
    NoticeName {
        Auto = "auto": "piggyback, unless the protocol supports only one method",
        Piggyback = "piggyback": "with the next slot or heartbeat",
        Immediate = "immediate": "at once, as etcd and ZooKeeper do; followers are fresher, and wake more often",
    }
}

names! {
    /// A value of `cluster.on_disconnect`.
    OnDisconnect {
        Wait = "wait": "it waits for its election timeout, as in etcd",
        Elect = "elect": "it starts an election, which takes about one heartbeat, as in ZooKeeper",
        Native = "native": "elect under zab and wait otherwise, to predict ZooKeeper and etcd in one run",
    }
}

names! {
    /// A value of `batch.formed_by`.
    FormedBy {
        Client = "client": "each client batches its own commands, and each batch gets a slot",
        Leader = "leader": "clients send at once, and the leader puts the commands of all clients into one slot, as etcd does",
    }
}

impl Point {
    /// Returns when followers hear of a commit; `None` if the protocol has no such step, or does not say.
    pub fn commit_notice(&self) -> Option<CommitNotice> {
        self.cluster.protocol.info().commit_notice.or(self.settings.commit_notice())
    }

    pub(in crate::spec) fn set_on_disconnect(&mut self, name: OnDisconnect) {
        let elects = match name {
            OnDisconnect::Wait => false,
            OnDisconnect::Elect => true,
            OnDisconnect::Native => self.cluster.protocol.info().elects_on_disconnect,
        };
        self.settings = std::mem::take(&mut self.settings).with_election_on_disconnect(elects);
    }

    pub(in crate::spec) fn set_commit_notice(&mut self, name: NoticeName) {
        let notice = CommitNotice::named(name.name()).unwrap_or(CommitNotice::Piggyback);
        self.settings = std::mem::take(&mut self.settings).with_commit_notice(notice);
    }
}
