//! Keys of `[crdt]`, `[database]` and `[replication]`.

use crate::spec::applies::Applies;
use crate::spec::key::{Key, axis, count, key, size, table};
use crate::spec::names::{CrdtType, DeletionName, DigestName, SyncName, Topology};
use crate::spec::value::Kind;

table! {
    "crdt" {
        /// the replicated data type
        CRDT_TYPE = axis("type", Kind::Choice(CrdtType::CHOICES), "or-set").when(Applies::Crdt) => crdt.data;
        /// the content of synchronization: states, deltas or operations
        SYNC_KIND = axis("sync", Kind::Choice(SyncName::CHOICES), "delta").known_as("crdt_sync")
            .when(Applies::Crdt) => crdt.sync;
        /// true if a delta is not sent back to its sender
        AVOID_BACK_PROPAGATION = axis("avoid_back_propagation", Kind::Switch, "true")
            .when(Applies::Delta) => crdt.avoid_back_propagation;
        /// true if only the new part of a received delta is sent on
        REMOVE_REDUNDANT = axis("remove_redundant", Kind::Switch, "true").when(Applies::Delta) => crdt.remove_redundant;
        /// deltas kept for neighbours that have not acknowledged them; one that is further behind gets the whole state
        BUFFER = axis("buffer", Kind::Limit { min: 1, max: 1_000_000 }, "unlimited")
            .when(Applies::Delta) => crdt.buffer;
        /// the neighbours of each replica
        TOPOLOGY = axis("topology", Kind::Choice(Topology::CHOICES), "mesh").when(Applies::Crdt) => crdt.topology;
        /// neighbours of a replica; an even number
        DEGREE = axis("degree", count(2, 64), "4").when(Applies::Degree) => crdt.degree;
    }
    "database" {
        /// the method by which two databases find their differences
        DIGEST = axis("digest", Kind::Choice(DigestName::CHOICES), "recent").when(Applies::Database) => database.digest;
        /// rounds for which an update is recent: more than it takes to reach everybody
        RECENT_WINDOW = axis("window", count(1, 100_000), "15").known_as("recent_window")
            .when(Applies::RecentList) => database.window;
        /// entries in a message, before checksums are compared again
        PEEL = axis("peel", count(1, 1024), "1").when(Applies::PeelBack) => database.peel;
        /// the record that replicas keep of a deleted item
        DELETION = axis("deletion", Kind::Choice(DeletionName::CHOICES), "certificates")
            .when(Applies::Database) => database.deletion;
        /// items that are deleted once all replicas have them, at the beginning of the partition if there is one
        DELETIONS = axis("deletions", count(0, 100_000), "0").when(Applies::Database) => database.deletions;
        /// rounds for which every replica keeps a death certificate
        RETENTION = axis("retention", count(1, 1_000_000), "30").when(Applies::Certificates) => database.retention;
        /// further rounds for which the retention sites keep a dormant death certificate
        DORMANT = axis("dormant", count(1, 1_000_000), "1000").when(Applies::DormantCertificates) => database.dormant;
        /// replicas, chosen at random, that keep a dormant certificate
        SITES = axis("sites", count(1, 64), "3").when(Applies::DormantCertificates) => database.sites;
    }
    "replication" {
        /// updates, over all replicas
        UPDATES = axis("updates", count(1, 1_000_000), "1000").when(Applies::Replicated) => replication.updates;
        /// updates in a round, over all replicas
        UPDATE_RATE = axis("update_rate", Kind::Number { min: 0.001, max: 1e6 }, "10")
            .when(Applies::Replicated) => replication.update_rate;
        /// elements of a set, or keys, that updates choose from; a database begins with all of them
        ELEMENTS = axis("elements", count(1, 1_000_000), "1000").when(Applies::Keyed) => replication.elements;
        /// bytes of an element or a value
        REPLICATED_PAYLOAD = axis("payload", size(8, 1 << 20), "16B").known_as("replicated_payload")
            .when(Applies::Keyed) => replication.payload;
        /// share of updates that remove something
        REMOVALS = axis("removals", Kind::Number { min: 0.0, max: 0.9 }, "0.2")
            .when(Applies::Removals) => replication.removals;
        /// share of messages that are lost
        LETTER_LOSS = axis("loss", Kind::Number { min: 0.0, max: 0.9 }, "0.0").known_as("letter_loss")
            .when(Applies::Replicated) => replication.loss;
        /// share of messages that arrive a second time, in a later round
        DUPLICATION = axis("duplication", Kind::Number { min: 0.0, max: 0.9 }, "0.0")
            .when(Applies::Replicated) => replication.duplication;
        /// share of messages that arrive some rounds later
        LETTER_REORDER = axis("reorder", Kind::Number { min: 0.0, max: 0.9 }, "0.0").known_as("letter_reorder")
            .when(Applies::Replicated) => replication.reorder;
        /// rounds of a partition after all agree, while updates continue on both sides
        PARTITION = axis("partition", count(0, 1_000_000), "0").when(Applies::Replicated) => replication.partition;
        /// share of replicas on the smaller side, at least one
        CUT_OFF = axis("cut_off", Kind::Number { min: 0.0, max: 0.5 }, "0.5")
            .when(Applies::Partition) => replication.cut_off;
        /// true if an empty replica joins in the end
        NEWCOMER = axis("newcomer", Kind::Switch, "false").when(Applies::Replicated) => replication.newcomer;
        /// trials of each point, each with randomness of its own
        REPLICATION_TRIALS = key("trials", count(1, 100_000), "20").known_as("replication_trials")
            .when(Applies::Replicated) => replication.trials;
    }
}
