//! Transactions: atomic commit over consensus groups. The coordinators, which clients run, are in `client`.

mod conflicts;
mod figures;
mod keys;
pub(crate) mod results;
pub(crate) mod settings;

use crate::bundled::configs;
use crate::registry::Family;

pub(super) static FAMILY: Family = Family {
    tables: figures::TABLES,
    title: "Transactions",
    keys: keys::ROWS,
    conflict: conflicts::conflict,
    configs: configs!("atomic-commit" "coordinator-dies" "hot-accounts"),
    ..Family::EMPTY
};
