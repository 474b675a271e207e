//! The time at which followers hear of a commit.

use quorumbench_protocols::CommitNotice;

use super::names::names;
use super::point::Point;

names! {
    /// A value of `cluster.commit_notice`.
    NoticeName {
        Auto = "auto": "piggyback, unless the protocol supports only one method",
        Piggyback = "piggyback": "with the next slot or heartbeat",
        Immediate = "immediate": "at once, as etcd and ZooKeeper do; followers are fresher, and wake more often",
    }
}

impl Point {
    /// Returns when followers hear of a commit; `None` if the protocol has no such step, or does not say.
    #[doc(hidden)]
    pub fn commit_notice(&self) -> Option<CommitNotice> {
        self.cluster.protocol.card().commit_notice.or(self.settings.commit_notice())
    }

    pub(super) fn set_commit_notice(&mut self, name: NoticeName) {
        let notice = CommitNotice::named(name.name()).unwrap_or(CommitNotice::Piggyback);
        self.settings = std::mem::take(&mut self.settings).with_commit_notice(notice);
    }
}
