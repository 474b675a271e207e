//! Epidemics on real transports. A trial is over at the end of the cycle in which nothing more can happen.

mod host;
mod progress;
#[cfg(test)]
mod tests;

pub use host::measure;
