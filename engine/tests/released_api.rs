//! Programs written for a released commit keep compiling: this one uses each of their public items. It has nothing to run.
#![allow(warnings, clippy::all, clippy::pedantic, reason = "the items are only named")]

include!("data/released/api.rs");
