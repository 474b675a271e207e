//! The kinds of operations on a key-value store, and their shares in a load.

use quorumbench_protocols::names;
use serde::{Deserialize, Serialize};

names! {
    /// A kind of operation on a key-value store.
    #[derive(Serialize, Deserialize)]
    OperationKind {
        Read = "read": "reads",
        Write = "write": "writes",
        Insert = "insert": "inserts",
        Cas = "cas": "compare-and-swaps",
        Rmw = "rmw": "read-modify-writes",
    }
}

names! {
    /// A value of `load.on_conflict`.
    #[derive(Serialize, Deserialize)]
    OnConflict {
        Auto = "auto": "retry, or overwrite in a workload of YCSB",
        Retry = "retry": "swap again with the version that the conflict returned",
        Fail = "fail": "end without a write",
        Overwrite = "overwrite": "write without comparing, as YCSB does",
    }
}

/// The share of each [`OperationKind`] in a load.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Shares([f64; OperationKind::ALL.len()]);

impl Shares {
    /// Creates shares in which writes are the rest.
    pub fn new(reads: f64, inserts: f64, cas: f64, rmw: f64) -> Self {
        let writes = Some(1.0 - reads - inserts - cas - rmw).filter(|&rest| rest > ROUNDING);
        Self([reads, writes.unwrap_or(0.0), inserts, cas, rmw])
    }

    pub fn of(self, kind: OperationKind) -> f64 {
        self.0[kind as usize]
    }

    /// Lists the kinds that occur.
    pub fn kinds(self) -> impl Iterator<Item = OperationKind> {
        OperationKind::ALL.iter().copied().filter(move |&kind| self.of(kind) > 0.0)
    }

    /// Returns the kind at a quantile from 0 to 1.
    pub fn at(self, quantile: f64) -> OperationKind {
        let mut left = quantile;
        let mut last = OperationKind::Write;
        for kind in self.kinds() {
            last = kind;
            left -= self.of(kind);
            if left < 0.0 {
                break;
            }
        }
        last
    }

    pub fn exceed_one(self) -> bool {
        self.0.iter().sum::<f64>() > 1.0 + ROUNDING
    }
}

const ROUNDING: f64 = 1e-12;
