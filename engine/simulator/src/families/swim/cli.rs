//! The command `quorumbench sim --protocol swim`.

use std::io::{self, IsTerminal};
use std::process::ExitCode;
use std::time::Instant;

use quorumbench_config::text::console::{exit, fail};
use quorumbench_config::text::terminal::{line_width, wrap};
use quorumbench_config::text::{program, thousands};
use quorumbench_protocols::mutant::Switch;

use super::properties;
use crate::Violation;
use crate::cli::{SimArgs, say, say_held};

/// Checks `count` seeds from `first` on, up to the first that fails.
pub(crate) fn execute(args: &SimArgs, first: u64, count: u64) -> ExitCode {
    if let Some(argument) = args.further_argument() {
        return fail(exit::USAGE, &format!("{argument}: swim takes only --seed, --seeds and --seconds"));
    }
    let begun = Instant::now();
    let has_time = |_: &u64| args.seconds.is_none_or(|seconds| begun.elapsed().as_secs() < seconds);
    let mut seeds = 0;
    let mut messages = 0;
    let mut false_alarms = 0;
    for seed in (first..first.saturating_add(count)).take_while(has_time) {
        let outcome = properties::run(seed, Switch::default());
        if let Some(Violation { property, detail }) = outcome.violation {
            let width = line_width(io::stdout().is_terminal());
            let drawn = wrap(&format!("drawn     {}", outcome.settings.join(" ")), width, &" ".repeat(10));
            say(&format!("VIOLATED  {property}\n          {detail}\n{drawn}\n"));
            say(&format!("replay    {} sim --protocol swim --seed {seed}\n", program::command()));
            return exit::FAILED.into();
        }
        seeds += 1;
        messages += outcome.messages;
        false_alarms += outcome.false_alarms;
    }
    for (name, sum) in [("seeds", seeds), ("messages", messages), ("false alarms", false_alarms)] {
        say(&format!("{name:<15} {}\n", thousands(sum as f64)));
    }
    say_held(
        "strong completeness, and that dead members stay dead, suspects refute, and all agree again after a network \
         partition",
    );
    if let Some(seconds) = args.seconds.filter(|_| seeds < count) {
        say(&format!("stopped         by --seconds {seconds}: {seeds} of {count} seeds were run\n"));
    }
    eprintln!("no violation in {:.1} s", begun.elapsed().as_secs_f64());
    ExitCode::SUCCESS
}
