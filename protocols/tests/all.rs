//! The tests that can share a process, because one program is built faster than one for each file. To run those of one file:
//! `cargo test -p quorumbench-protocols --test all FILE::`.

mod bursts;
mod commit;
mod crdt;
mod database;
mod first_leader;
mod gossip;
mod gossip_backup;
mod letters;
mod malformed;
mod raft_paper;
mod raft_reads;
mod raft_snapshot;
mod reconcile;
mod recovery;
mod script;
mod support;
mod swim;
mod swim_extensions;
mod zab_connections;
