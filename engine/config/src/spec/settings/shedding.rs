//! The choices of `[shedding]`: when a leader turns requests away, and what their clients do then.

use crate::spec::settings::names::choices;

quorumbench_protocols::names! {
    /// The limit beyond which a leader turns batches away.
    Policy {
        None = "none": "no load shedding: every batch waits for its turn",
        Queue = "queue": "a limit on queued commands, which bounds their latency",
        Rate = "rate": "a limit on commands per second, by a token bucket",
    }
}

quorumbench_protocols::names! {
    /// A client's reaction to a batch that is turned away.
    OnRejection {
        Fail = "fail": "its users see an error at once, and its commands count as shed",
        Retry = "retry": "it is sent again after 5 ms, until it is accepted or load.timeout has passed",
    }
}

choices!(OnRejection, Policy);
