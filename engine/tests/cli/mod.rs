//! The command line, and what users see while a run goes on.

mod auto_repetitions;
mod bundled;
mod doctor;
mod file_errors;
mod live;
mod output;
mod own_files;
mod resume;
mod shell_conventions;
mod terminal;
pub(crate) mod unprivileged;
mod unstored;
mod until_answered;
