//! A limit on the CPU time that one turn spends in the state machine, where the time of a command is known.
//!
//! A replica that applies a whole burst in one turn sends nothing meanwhile. Its peers then idle, and they start an election if the
//! burst is long enough. With a budget, the work is spread over many short turns.

/// The CPU time that is left in a turn. A batch that takes longer is paid for over several turns, and takes effect in the last.
#[derive(Clone, Debug)]
pub struct TurnBudget {
    batch_ns: u64,
    command_ns: u64,
    turn_ns: u64,
    /// The value of `turn_ns` while the replica follows a leader.
    follower_turn_ns: u64,
    /// The value of `turn_ns` at all other times.
    full_turn_ns: u64,
    /// The part of `turn_ns` by which new deliveries may delay the frames and records of their turn.
    before_output_ns: u64,
    spent_ns: u64,
    /// Commands of the next batch that earlier turns have paid for.
    pub(super) prepaid: u64,
}

impl TurnBudget {
    /// Creates a budget of `turn_ns`, or of one command if that takes longer.
    pub fn new(batch_ns: u64, command_ns: u64, turn_ns: u64) -> Self {
        let turn_ns = turn_ns.max(batch_ns + command_ns);
        let (follower_turn_ns, full_turn_ns) = (turn_ns, turn_ns);
        Self {
            batch_ns,
            command_ns,
            turn_ns,
            follower_turn_ns,
            full_turn_ns,
            before_output_ns: 0,
            spent_ns: 0,
            prepaid: 0,
        }
    }

    /// Sets a shorter turn for a follower, whose acknowledgements wait for the end of the turn.
    #[must_use]
    pub fn at_follower(self, turn_ns: u64) -> Self {
        Self { follower_turn_ns: turn_ns.max(self.batch_ns + self.command_ns), ..self }
    }

    /// Sets the time by which new deliveries may delay the output of their turn. It pays to wait as long as another turn would take.
    #[must_use]
    pub fn before_output(self, before_output_ns: u64) -> Self {
        Self { before_output_ns, ..self }
    }

    pub(super) fn set_role(&mut self, follows: bool) {
        self.turn_ns = if follows { self.follower_turn_ns } else { self.full_turn_ns };
    }

    pub(super) fn begin_turn(&mut self) {
        self.spent_ns = 0;
    }

    /// Pays for the rest of a batch if the turn has time for it, and returns whether it has.
    pub(super) fn pay_in_full(&mut self, commands: u64, delays_output: bool) -> bool {
        let spent_ns = self.spent_ns + self.batch_ns + (commands - self.prepaid) * self.command_ns;
        let fits = spent_ns <= if delays_output { self.before_output_ns } else { self.turn_ns };
        if fits {
            self.spent_ns = spent_ns;
            self.prepaid = 0;
        }
        fits
    }

    /// Pays for as much of a batch as the turn has time for. Returns whether all of it is paid for.
    pub(super) fn pay(&mut self, commands: u64) -> bool {
        if self.pay_in_full(commands, false) {
            return true;
        }
        let affordable = self.turn_ns.saturating_sub(self.spent_ns).checked_div(self.command_ns).unwrap_or(0);
        self.prepaid = commands.min(self.prepaid + affordable);
        self.spent_ns = self.turn_ns;
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_batch_is_paid_for_over_several_turns() {
        let mut budget = TurnBudget::new(5, 10, 100);
        let turns = [(); 3].map(|()| {
            budget.begin_turn();
            (budget.pay(25), budget.prepaid)
        });
        assert_eq!(turns, [(false, 10), (false, 20), (true, 0)]);
        assert!(budget.pay(4) && !budget.pay(1), "45 of 100 ns were left");
    }

    #[test]
    fn every_turn_has_time_for_one_command() {
        assert!(TurnBudget::new(5, 1000, 100).pay(1));
    }
}
