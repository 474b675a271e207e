//! The tests that can share a process, because one program is built faster than one for each file. To run those of one file:
//! `cargo test -p quorumbench --test all FILE::`. Those that take long need `--features thorough`.

mod answers;
mod any_node;
mod bundled;
mod check;
mod cli;
mod client;
mod compare;
mod consumers;
mod doctor;
mod end_to_end;
mod everybody;
mod export;
mod external;
#[cfg(feature = "thorough")]
mod faults;
mod history;
#[cfg(feature = "thorough")]
mod interleave;
mod live;
mod members;
mod newcomers;
mod packages;
#[cfg(feature = "thorough")]
mod reads;
mod report;
#[cfg(feature = "thorough")]
mod resume;
mod schema;
mod sim;
mod spec;
mod spec_errors;
mod splits;
mod stores;
mod support;
mod swim;
mod terminal;
mod transactions;
#[cfg(feature = "thorough")]
mod tune;
#[cfg(feature = "thorough")]
mod unanswered;
mod virtual_faults;
mod virtual_time;
mod wal;
mod warnings;
mod zero_copy;
