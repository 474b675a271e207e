//! A replica's choices, each with one line on its purpose.

use quorumbench_protocols::names;
use serde::{Deserialize, Serialize};

names! {
    /// State machine to which delivered commands are applied.
    #[derive(Serialize, Deserialize)]
    MachineName {
        Null = "null": "drops every command: ordering alone is measured",
        Kv = "kv": "a map from keys to values, with reads and writes",
        Bank = "bank": "accounts: clients run transactions over the groups, by the rules in [transactions]",
        Text = "text": "a shared text: each command is its replica's next edit, by the rules in [text]",
    }
}

names! {
    /// Slots and bytes that count towards a replica's next snapshot.
    #[derive(Serialize, Deserialize)]
    SnapshotBasis {
        Auto = "auto": "`delivered` with a log on a real or simulated disk, otherwise `kept`",
        Kept = "kept": "those still in the log: while all replicas keep up, it is trimmed without snapshots",
        Delivered = "delivered": "all delivered since the last snapshot, as needed to trim a log on a disk",
    }
}
