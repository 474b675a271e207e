//! Transactions: atomic commit over consensus groups. The coordinators, which clients run, are in `client`.

mod figures;

use crate::registry::Family;

pub(super) static FAMILY: Family = Family { tables: figures::TABLES, title: "Transactions", ..Family::EMPTY };
