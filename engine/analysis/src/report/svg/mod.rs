//! Charts as SVG, for papers and pull requests, drawn without a browser. The page's scripts follow the same rules.

mod bars;
mod labels;
mod lines;
mod panels;
mod sheet;
mod stacks;

pub(super) use bars::bars;
pub(super) use panels::plots;
pub(super) use sheet::is_sheet;
pub(super) use stacks::stacks;
