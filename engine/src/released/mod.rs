//! Items that exist only because they were released. The folders below export them under their released paths, and do not use them.

mod change_points;

pub use change_points::change_points;
