//! The timer after which a node that hears no leader starts an election.

use crate::io::Config;
use crate::prng::Prng;
use crate::wire::Nanos;

/// An election timer. Each timeout is drawn anew from `[t, 2t)`, so that nodes waiting for the same leader seldom
/// campaign at once (Raft paper, section 5.2; *Paxos Made Live*, section 4, does something similar).
#[derive(Clone, Debug)]
pub(crate) struct ElectionTimer {
    shortest: u64,
    prng: Prng,
    at: Nanos,
    /// This node's part in the very first election, if there is a [preferred leader](Config::first_leader).
    first: Option<FirstElection>,
    /// Set after recovery until the first step, because only a step tells the time.
    recovered: bool,
    /// The time until which this node supports only elections that the leader asked for. A leader that it no longer
    /// remembers may rely on its last answer for a lease.
    quiet_until: Nanos,
    /// True if a follower gives up its leader as soon as their connection closes.
    pub(crate) elects_on_disconnect: bool,
}

/// A node's part in the very first election of its cluster.
#[derive(Clone, Copy, Debug)]
enum FirstElection {
    /// Campaigns after `after` nanoseconds, repeatedly until there is a leader.
    Campaign { after: u64 },
    /// Waits [`FIRST_TIMEOUTS`] for the preferred leader, once.
    StandAside,
}

/// Election timeouts for which the others wait for the preferred first leader, which may start later than they do.
pub(crate) const FIRST_TIMEOUTS: u64 = 5;

/// Returns the time that an election leaves all voters to notice it: a heartbeat, up to `ZooKeeper`'s *finalizeWait* of 200 ms.
pub(crate) fn election_delay(heartbeat: u64) -> u64 {
    heartbeat.min(200_000_000)
}

impl ElectionTimer {
    /// Creates a timer that has already expired, since the time is not known yet; the first timeout arms it.
    pub(crate) fn new(shortest: Nanos, seed: u64) -> Self {
        Self {
            shortest: shortest.0.max(1),
            prng: Prng::new(seed),
            at: Nanos::ZERO,
            first: None,
            recovered: false,
            quiet_until: Nanos::ZERO,
            elects_on_disconnect: false,
        }
    }

    /// Gives the node its part in the first election, if the cluster has a [preferred leader](Config::first_leader).
    pub(crate) fn of_first_leader(self, config: &Config) -> Self {
        let campaign = FirstElection::Campaign { after: config.heartbeat.0.clamp(1, self.shortest) };
        let part = |first| if first == config.id { campaign } else { FirstElection::StandAside };
        Self { first: config.first_leader.map(part), ..self }
    }

    /// Takes the node back after a crash. It cannot know whether there has been a leader, whatever its log says. So it has
    /// no part in the first election, and is [quiet](Self::is_quiet) at first.
    pub(crate) fn recover(&mut self) {
        (self.first, self.recovered) = (None, true);
    }

    /// Notes the time of a step.
    #[inline]
    pub(crate) fn on_step(&mut self, now: Nanos) {
        if self.recovered {
            self.recovered = false;
            self.be_quiet(now);
        }
    }

    /// Protects a leader that was last answered at `since` or before, and is not remembered.
    pub(crate) fn be_quiet(&mut self, since: Nanos) {
        self.quiet_until = since.later(self.shortest);
    }

    /// Returns whether the node must support no election, because it may have answered a leader a moment ago.
    pub(crate) fn is_quiet(&self, now: Nanos) -> bool {
        now < self.quiet_until
    }

    /// Starts another timeout at `now`.
    #[inline]
    pub(crate) fn rearm(&mut self, now: Nanos) {
        self.at = now.later(self.shortest.saturating_add(self.prng.below(self.shortest)));
    }

    /// Rearms the timer as so many frames would, so that a seed gives the same run whether or not they were a burst.
    pub(crate) fn rearm_times(&mut self, now: Nanos, frames: usize) {
        self.prng.skip(frames as u64 - 1);
        self.rearm(now);
    }

    /// Shortens the timeout after the leader's connection has closed. All followers see that at once, so each draws its own time
    /// around the [`election_delay`], or they would split the vote.
    pub(crate) fn hurry(&mut self, now: Nanos, heartbeat: u64) {
        let delay = election_delay(heartbeat).max(1);
        self.at = self.at.min(now.later(delay / 2 + self.prng.below(delay)));
    }

    /// Starts waiting for a leader at `now`. The first election has its own timing if nobody has led yet and there is a
    /// preferred leader.
    pub(crate) fn await_leader(&mut self, now: Nanos, nobody_has_led: bool) {
        match self.first.filter(|_| nobody_has_led) {
            Some(FirstElection::Campaign { after }) => self.at = now.later(after),
            Some(FirstElection::StandAside) => {
                self.first = None;
                self.rearm(now.later(self.shortest.saturating_mul(FIRST_TIMEOUTS - 1)));
            }
            None => self.rearm(now),
        }
    }

    /// Expires at once. The only voter of a group does that after a restart, since no other node can lead.
    pub(crate) fn expire(&mut self, now: Nanos) {
        self.at = now.later(1);
    }

    /// The time at which the timer expires.
    pub(crate) fn at(&self) -> Nanos {
        self.at
    }

    /// Returns whether the timer was ever armed.
    pub(crate) fn is_armed(&self) -> bool {
        self.at > Nanos::ZERO
    }

    /// The time for which a follower that has answered its leader votes for no other node. A connection can close while the leader
    /// lives, so followers that react to that grant no lease.
    pub(crate) fn lease(&self) -> u64 {
        if self.elects_on_disconnect { 0 } else { self.shortest }
    }

    /// The shortest timeout. For that long after its last message, no node may consider a leader dead.
    pub(crate) fn shortest(&self) -> u64 {
        self.shortest
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::NodeId;

    #[test]
    fn others_leave_the_first_election_to_the_first_leader() {
        let timer = |id| {
            let config = Config { first_leader: Some(NodeId(0)), heartbeat: Nanos(100), ..Config::new(NodeId(id), 3) };
            ElectionTimer::new(Nanos(1000), 1).of_first_leader(&config)
        };
        let (mut first, mut other) = (timer(0), timer(1));
        for _ in 0..2 {
            first.await_leader(Nanos(5000), true);
            assert_eq!(first.at(), Nanos(5100), "it asks until somebody leads");
        }
        other.await_leader(Nanos(5000), true);
        assert!((10_000..11_000).contains(&other.at().0), "{}", other.at().0);
        other.await_leader(Nanos(10_000), true);
        assert!((11_000..12_000).contains(&other.at().0), "it stands aside once: {}", other.at().0);
    }

    #[test]
    fn a_recovered_node_is_quiet_for_the_shortest_timeout() {
        let mut timer = ElectionTimer::new(Nanos(1000), 1);
        timer.on_step(Nanos(5000));
        assert!(!timer.is_quiet(Nanos(5000)));
        timer.recover();
        timer.on_step(Nanos(7000));
        timer.on_step(Nanos(7500));
        assert!(timer.is_quiet(Nanos(7999)) && !timer.is_quiet(Nanos(8000)));
    }

    #[test]
    fn timeouts_are_drawn_anew_between_one_and_two() {
        let mut timer = ElectionTimer::new(Nanos(1000), 1);
        assert!(!timer.is_armed());
        let mut draw = || {
            timer.rearm(Nanos(5000));
            timer.at().0
        };
        let drawn: Vec<_> = (0..100).map(|_| draw()).collect();
        assert!(drawn.iter().all(|at| (6000..7000).contains(at)), "{drawn:?}");
        assert!(drawn.iter().any(|&at| at < 6300) && drawn.iter().any(|&at| at > 6700), "{drawn:?}");
        timer.rearm(Nanos::NEVER);
        assert_eq!(timer.at(), Nanos::NEVER);
    }
}
