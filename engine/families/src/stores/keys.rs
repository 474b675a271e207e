//! Keys of `[crdt]`, `[database]` and `[replication]`.

use quorumbench_config::spec::keys::PROTOCOL;
use quorumbench_config::spec::keys::condition::Allows::{AboveDefault, Name, Names};
use quorumbench_config::spec::keys::condition::{Condition, when};
use quorumbench_config::spec::keys::key::{Key, axis, count, key, size, table};
use quorumbench_config::spec::{Kind, ProtocolName};

use super::settings::{CrdtType, DeletionName, DigestName, SyncName, Topology};
use crate::stores::name::CRDT_PROTOCOL;
use crate::stores::name::DATABASE_PROTOCOL;

table! {
    Key::of_trials;
    "crdt" {
        /// the replicated data type
        CRDT_TYPE = axis("type", Kind::Choice(CrdtType::CHOICES), "or-set").given().only(WITH_CRDT);
        /// the content of synchronization: states, deltas or operations
        SYNC_KIND = axis("sync", Kind::Choice(SyncName::CHOICES), "delta").known_as("crdt_sync")
            .only(WITH_CRDT);
        /// true if a delta is not sent back to its sender
        AVOID_BACK_PROPAGATION = axis("avoid_back_propagation", Kind::Switch, "true")
            .only(WITH_DELTAS);
        /// true if only the new part of a received delta is sent on
        REMOVE_REDUNDANT = axis("remove_redundant", Kind::Switch, "true").only(WITH_DELTAS);
        /// deltas kept for neighbours that have not acknowledged them; one that is further behind gets the whole state
        BUFFER = axis("buffer", Kind::Limit { min: 1, max: 1_000_000 }, "unlimited")
            .only(WITH_DELTAS);
        /// the neighbours of each replica
        TOPOLOGY = axis("topology", Kind::Choice(Topology::CHOICES), "mesh").only(WITH_CRDT);
        /// neighbours of a replica; an even number
        DEGREE = axis("degree", count(2, 64), "4")
            .when(&TOPOLOGY, Names(|name| Topology::named(name).is_some_and(Topology::has_degree)));
    }
    "database" {
        /// the method by which two databases find their differences
        DIGEST = axis("digest", Kind::Choice(DigestName::CHOICES), "recent").only(WITH_DATABASE);
        /// rounds for which an update is recent: more than it takes to reach everybody
        RECENT_WINDOW = axis("window", count(1, 100_000), "15").known_as("recent_window")
            .when(&DIGEST, Name(DigestName::Recent.name()));
        /// entries in a message, before checksums are compared again
        PEEL = axis("peel", count(1, 1024), "1").when(&DIGEST, Name(DigestName::PeelBack.name()));
        /// the record that replicas keep of a deleted item
        DELETION = axis("deletion", Kind::Choice(DeletionName::CHOICES), "certificates")
            .only(WITH_DATABASE);
        /// items that are deleted once all replicas have them, at the beginning of the partition if there is one
        DELETIONS = axis("deletions", count(0, 100_000), "0").given().only(WITH_DATABASE);
        /// rounds for which every replica keeps a death certificate
        RETENTION = axis("retention", count(1, 1_000_000), "30")
            .when(&DELETION, Names(|name| name != DeletionName::None.name()));
        /// further rounds for which the retention sites keep a dormant death certificate
        DORMANT = axis("dormant", count(1, 1_000_000), "1000").only(WITH_DORMANT_CERTIFICATES);
        /// replicas, chosen at random, that keep a dormant certificate
        SITES = axis("sites", count(1, 64), "3").only(WITH_DORMANT_CERTIFICATES);
    }
    "replication" {
        /// updates, over all replicas
        UPDATES = axis("updates", count(1, 1_000_000), "1000").only(WITH_RECONCILIATION);
        /// updates in a round, over all replicas
        UPDATE_RATE = axis("update_rate", Kind::Number { min: 0.001, max: 1e6 }, "10")
            .only(WITH_RECONCILIATION);
        /// elements of a set, or keys, that updates choose from; a database begins with all of them
        ELEMENTS = axis("elements", count(1, 1_000_000), "1000").only(WITH_ELEMENTS);
        /// bytes of an element or a value
        REPLICATED_PAYLOAD = axis("payload", size(8, 1 << 20), "16B").known_as("replicated_payload")
            .only(WITH_ELEMENTS);
        /// share of updates that remove something
        REMOVALS = axis("removals", Kind::Number { min: 0.0, max: 0.9 }, "0.2")
            .when(&CRDT_TYPE, Names(|name| name != CrdtType::GCounter.name()));
        /// share of messages that are lost
        LETTER_LOSS = axis("loss", Kind::Number { min: 0.0, max: 0.9 }, "0.0").known_as("letter_loss")
            .only(WITH_RECONCILIATION);
        /// share of messages that arrive a second time, in a later round
        DUPLICATION = axis("duplication", Kind::Number { min: 0.0, max: 0.9 }, "0.0")
            .only(WITH_RECONCILIATION);
        /// share of messages that arrive some rounds later
        LETTER_REORDER = axis("reorder", Kind::Number { min: 0.0, max: 0.9 }, "0.0").known_as("letter_reorder")
            .only(WITH_RECONCILIATION);
        /// rounds of a network partition that starts once all replicas agree; updates continue on both sides
        PARTITION = axis("partition", count(0, 1_000_000), "0").only(WITH_RECONCILIATION);
        /// share of replicas on the smaller side, at least one
        CUT_OFF = axis("cut_off", Kind::Number { min: 0.0, max: 0.5 }, "0.5")
            .when(&PARTITION, AboveDefault);
        /// true if an empty replica joins in the end
        NEWCOMER = axis("newcomer", Kind::Switch, "false").only(WITH_RECONCILIATION);
        /// trials of each point, each with randomness of its own
        REPLICATION_TRIALS = key("trials", count(1, 100_000), "20").instrument().known_as("replication_trials")
            .only(WITH_RECONCILIATION);
    }
}

const WITH_RECONCILIATION: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(ProtocolName::reconciles)));
const WITH_CRDT: Condition = when(&PROTOCOL, Name(CRDT_PROTOCOL.name()));
const WITH_DATABASE: Condition = when(&PROTOCOL, Name(DATABASE_PROTOCOL.name()));
const WITH_ELEMENTS: Condition =
    when(&CRDT_TYPE, Names(|name| [CrdtType::OrSet.name(), CrdtType::LwwMap.name()].contains(&name)))
        .or(&PROTOCOL, Name(DATABASE_PROTOCOL.name()));
const WITH_DELTAS: Condition = when(&SYNC_KIND, Name(SyncName::Delta.name()));
const WITH_DORMANT_CERTIFICATES: Condition = when(&DELETION, Name(DeletionName::Dormant.name()));
