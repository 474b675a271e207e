//! The subcommands of quorumbench. **This crate is internal, and any release may change it.**
//!
//! Each folder imports only from folders above it in this table:
//!
//! | folder | content |
//! |---|---|
//! | `progress` | display of a running experiment: bar, full screen, Prometheus |
//! | [`run`] | an experiment: every point in a fair order, each stored at once |
//! | [`tune`] | a search over settings |
//! | `calibrate` | the costs of this machine, for virtual time |
//! | [`schema`] | the JSON schemas of configs and results |
//! | [`cli`] | the command line |

mod progress;

pub mod run;
pub mod tune;

mod calibrate;

pub mod cli;
pub mod schema;

#[cfg(feature = "fuzzing")]
pub mod fuzzing;
