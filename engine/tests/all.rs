//! The tests that can share a process, because one program is built faster than one for each file. To run those of one file,
//! with the long ones: `cargo test -p quorumbench --test all FILE:: -- --include-ignored`.
#![expect(clippy::disallowed_methods, reason = "only the program's own sorts are shared")]

mod action;
mod any_node;
mod bundled;
mod check;
mod ci;
mod cli;
mod computed;
mod consumers;
mod core_threads;
mod deployed;
mod described;
mod described_gate;
mod doctor;
mod drills;
mod durable;
mod end_to_end;
mod everybody;
mod external;
mod far_links;
mod faults;
mod files;
#[cfg(feature = "fuzzing")]
mod fuzzed;
#[cfg(feature = "thorough")]
mod gossip_agreement;
mod gossip_links;
mod gossip_real;
mod groups;
mod growth;
mod habits;
mod history;
mod hosts;
mod instructions;
mod interleave;
mod layers;
mod links;
mod live;
mod manual;
mod members;
#[cfg(feature = "mutants")]
mod mutants;
mod newcomers;
mod packages;
mod packets;
mod processes;
#[allow(clippy::duplicate_mod, reason = "once more, on several hosts that are all this machine")]
#[path = "processes.rs"]
mod processes_on_hosts;
#[cfg(feature = "thorough")]
mod protocol_costs;
mod reads;
mod released;
#[cfg(feature = "browser")]
mod report_browser;
mod resume;
mod schema;
mod spec;
mod splits;
mod stages;
mod stores;
mod support;
mod swim;
mod system_settings;
mod systems;
mod terminal;
mod tidy;
mod tune;
mod tune_families;
mod type_names;
mod until_known;
mod wal;
mod warnings;
mod zero_copy;
