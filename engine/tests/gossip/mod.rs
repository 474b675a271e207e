//! Gossip and failure detection.

#[cfg(feature = "thorough")]
mod agreement;
mod links;
mod newcomers;
mod population;
mod real_transports;
mod streams;
mod swim;
