//! The optional parts of the contract.

crate::names! {
    /// An optional part of the contract, which a protocol lists in [`Protocol::FEATURES`](crate::Protocol::FEATURES). A config
    /// that needs one is refused for a protocol without it, and the simulator uses only those that are listed.
    ///
    /// With `CommitNotice`, a protocol reads `Settings::commit_notice`. With `OnDisconnect`, a follower starts an
    /// election in `Protocol::connection` if `Settings::elects_on_disconnect` is true. With `FastLinks`, the simulator
    /// skips the property *recovery under one leader*.
        Feature {
        IndexReads = "index-reads": "the leader serves reads after a majority has confirmed its leadership",
        LeaseReads = "lease-reads": "the leader serves reads locally while it holds a lease",
        StaleReads = "stale-reads": "any replica serves reads from its own state",
        FollowerReads = "follower-reads": "followers serve linearizable reads if the config asks for that",
        SyncedReads = "synced-reads": "followers always serve linearizable reads, after asking the leader",
        Transfer = "transfer": "the leader transfers leadership on request",
        Members = "members": "replicas can be added and removed",
        Observers = "observers": "some replicas may receive everything and never vote",
        Quorums = "quorums": "the quorums of the two phases need not be majorities",
        PartialLinks = "partial-links": "a majority serves while another node can only send, only receive, or reach only one peer",
        OwnRecords = "own-records": "records have another body than the batch, so no check proves that a quorum stored it",
        NeedsPeers = "needs-peers": "a cluster must have at least two voters",
        OrderedLinks = "ordered-links": "frames between two nodes may be lost, but must not be reordered or repeated",
        CommitNotice = "commit-notice": "the leader announces commits at once or with its next message, as its \
                                         settings say",
        OnDisconnect = "on-disconnect": "followers start an election when the leader's connection closes, if their \
                                         settings say so",
        FastLinks = "fast-links": "its leader may change again and again if bulk data delays its heartbeats",
    }
}
