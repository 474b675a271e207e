//! Charts as SVG, for papers and pull requests, drawn without a browser. The page's scripts follow the same rules.

mod bars;
mod labels;
mod lines;
mod panels;
mod sheet;

pub(super) use bars::bars;
pub(super) use panels::plots;
