//! Transactions over consensus groups.

mod atomic_commit;
mod sagas;
