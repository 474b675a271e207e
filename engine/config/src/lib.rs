//! The configs of quorumbench: their keys, faults and metrics.
//!
//! **This crate is internal, and any release may change it.** Each folder imports only from folders above it in this table:
//!
//! | folder | content |
//! |---|---|
//! | `sorting` | sorts that are cheap to compile |
//! | `text` | numbers and durations as text, limits of files, and output to a terminal |
//! | `threading` | threads that are cheap to compile |
//! | `installed` | lists to which families add |
//! | `fault_kinds` | the table of faults: name, keys and effect of each |
//! | `spec` | a config: keys, parsing, points, and the table of metrics |
//! | `bundled` | the configs that come with the program |

pub mod bundled;
pub mod fault_kinds;
pub mod installed;
pub mod sorting;
pub mod spec;
pub mod text;
pub mod threading;
