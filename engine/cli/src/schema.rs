//! JSON Schemas of configs and results: `quorumbench schema`.

use clap::{Args, ValueEnum};
use quorumbench_config::spec::config_schema;
use quorumbench_families::stores::results::ConvergenceResult;
use quorumbench_gossip::gossip::results::EpidemicLine;
use quorumbench_gossip::swim::results::DetectionLine;
use quorumbench_harness::results::PointRecord;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema};
use serde_json::Value as Json;

/// Documents that have a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Document {
    /// An experiment's config, for TOML editors.
    Config,
    /// A line of `points.jsonl` of commands.
    Point,
    /// A line of `points.jsonl` of gossip.
    Epidemic,
    /// A line of `points.jsonl` of replicas that reconcile.
    Convergence,
    /// A line of `points.jsonl` of failure detection.
    Detection,
}

impl Document {
    /// Every document that has a schema.
    pub const ALL: [Self; 5] = [Self::Config, Self::Point, Self::Epidemic, Self::Convergence, Self::Detection];

    /// Returns the document's JSON Schema, draft 7.
    pub fn schema(self) -> Json {
        match self {
            Self::Config => config_schema(),
            Self::Point => of::<PointRecord>(),
            Self::Epidemic => of::<EpidemicLine>(),
            Self::Convergence => of::<ConvergenceResult>(),
            Self::Detection => of::<DetectionLine>(),
        }
    }

    /// Name of the file in the folder `schemas` that holds the schema.
    pub fn file_name(self) -> String {
        let value = self.to_possible_value().expect("none is skipped");
        format!("{}.json", value.get_name())
    }
}

fn of<T: JsonSchema>() -> Json {
    let schema: Schema = SchemaSettings::draft07().into_generator().into_root_schema_for::<T>();
    schema.into()
}

/// Prints a JSON Schema: of configs, for editors, or of the lines of results, for programs that read them.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct SchemaArgs {
    /// The document
    #[arg(value_enum, default_value = "config")]
    of: Document,
}

const EXAMPLES: &str = "\
Examples:
  quorumbench schema > quorumbench.schema.json
  quorumbench schema point

An editor that knows TOML completes a config whose first line is
  #:schema ./quorumbench.schema.json";

impl SchemaArgs {
    /// Returns the schema as text.
    pub(crate) fn text(&self) -> String {
        format!("{:#}\n", self.of.schema())
    }
}
