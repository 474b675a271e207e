//! Comparisons of runs and builds, and the gates that use them.

mod action;
mod comment;
mod compare;
mod defaults;
mod external;
mod gate;
mod history;
mod instructions;
mod interleave;
mod verdicts;
