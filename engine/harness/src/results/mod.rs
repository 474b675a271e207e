//! Results of a run: one line for each point and repetition, and the files that hold them.
//!
//! Results include the data behind every shown figure: full histograms next to percentiles, counts next to rates, and
//! the host's description.

mod bottleneck;
mod counters;
mod encode;
mod latest;
mod machines;
mod measured;
pub mod migrate;
mod operations;
mod parts;
mod percentiles;
mod phases;
mod point;
mod point_warning;
mod record;
mod regions;
pub mod searched;
mod shortfall;
pub mod store;
mod stored;
mod trials;

pub use bottleneck::{Bottleneck, Resource};
pub use counters::OwnCount;
pub use encode::{log_head, log_line};
pub use latest::{RESULTS, latest_runs};
pub use machines::Machines;
pub use operations::ByOperation;
pub use parts::FamilyParts;
pub use parts::or_default;
pub(crate) use parts::{PART_SCHEMAS, PartSchema};
pub use percentiles::Percentiles;
pub use percentiles::number_or_nan;
pub use point::axis_text;
pub use point::setting_of;
pub(crate) use point::{Baseline, LinkStats, Polling};
pub use point::{CommandCost, EventLine, FaultLine, Histograms, Leaders, Packets, StorageStats};
pub(crate) use point_warning::CPU_QUOTA;
pub use point_warning::current_code;
pub use point_warning::{OVERLOADED, PointWarning};
pub use quorumbench_config::spec::metrics::POINT_SCHEMA;
pub use quorumbench_config::text::histograms::{decode_histogram, encode_histogram};
pub(crate) use record::HostsLine;
pub use record::{Bounds, PointRecord, Steps, bounds_in};
pub use regions::ByRegion;
pub use shortfall::Shortfall;
pub use store::{Ending, RunDir, StoreError};
pub use store::{replace, replace_record, stamped_folder, write_manifest};
pub use stored::{Coordinates, ReadError, SIDES, StoredRun};
pub use stored::{
    THREADS, WINDOW_BYTES, WORLD, counter_of, default_of, may_be_run, named, read_lines, read_manifest, runs_in,
};
pub use trials::NodeHosts;
pub use trials::{NodeLinks, Real, Spread};

/// The version of `run --json`.
pub const RUN_SCHEMA: &str = "quorumbench.run/1";

/// The variable with the path of the file in which the turns of an interleaved run share the trials of their systems.
pub const TRIALS_FILE: &str = "QUORUMBENCH_TRIALS";
