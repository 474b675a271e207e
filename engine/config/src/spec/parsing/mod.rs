//! From the text of a config, and the files that it names, to its points.

pub(super) mod any_path;
pub(super) mod bundled_systems;
pub(super) mod description_file;
pub(super) mod document;
pub(super) mod environment;
pub(super) mod error;
pub mod expand;
pub(super) mod files;
pub(super) mod fio;
pub mod flags;
pub mod guesses;
pub mod logins;
pub(super) mod matrix;
pub(super) mod overrides;
pub(super) mod parse;
pub(super) mod properties;
pub(super) mod question;
pub(super) mod resolved;
pub(super) mod scalar;
pub(super) mod stored_description;
pub(super) mod tables;
pub mod template;
pub(super) mod tune;
pub(super) mod ycsb;
