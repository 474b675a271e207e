//! The smaller families of protocols and workloads, a folder each.
//!
//! **This crate is internal, and any release may change it.**
//!
//! | folder | content |
//! |---|---|
//! | `byzantine` | a replica that lies |
//! | `chains` | Tendermint and Nakamoto consensus |
//! | `editing` | shared editing of a text |
//! | `quorums` | stores with read and write quorums |
//! | `stores` | CRDTs and anti-entropy |
//! | `transactions` | atomic commit, sagas and isolation |

pub mod byzantine;
pub mod chains;
pub mod editing;
pub mod quorums;
pub mod stores;
pub mod transactions;

#[cfg(test)]
#[ctor::ctor]
fn install_for_tests() {
    quorumbench_harness::family::install([
        &quorumbench_harness::families::consensus::FAMILY,
        &transactions::FAMILY,
        &stores::FAMILY,
        &quorums::FAMILY,
        &byzantine::FAMILY,
        &chains::tendermint::FAMILY,
        &chains::nakamoto::FAMILY,
        &editing::FAMILY,
    ]);
}
