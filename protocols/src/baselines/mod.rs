//! Baselines: minimal servers whose results those of protocols are compared with. **They are not protocols**: neither
//! survives a fault.
//!
//! [`Echo`] measures transport and clients alone; [`Star`] is the cheapest form of replication. "Raft reaches 61 % of
//! echo" has the same meaning on any machine.

mod echo;
mod star;

pub use echo::Echo;
pub use star::Star;
