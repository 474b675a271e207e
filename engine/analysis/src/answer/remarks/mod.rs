//! Remarks: the facts that an answer adds to its best settings, or to the verdict of its SLO.
//!
//! Each has a file with its rule, its wording and its test, and a row in one of the two lists. Answers keep their order.

use super::compliance::Compliance;
use super::contest::Choice;
use super::findings::Remark;

mod completed_in_fault;
mod cut_off;
mod deposed_leaders;
mod fastest_closed_loop;
mod guarantees;
mod may_time_out;
mod narrow_margin;
mod narrow_miss;
mod no_election;
pub(super) mod passed_over;
mod slow_part;
#[cfg(test)]
mod tests;
mod unproven;
mod warnings;

const ON_BEST: &[fn(&Choice<'_>) -> Remark] = &[
    completed_in_fault::remark,
    narrow_miss::remark,
    guarantees::remark,
    warnings::remark,
    no_election::remark,
    passed_over::remark,
];

const ON_SLO: &[fn(&Compliance<'_>) -> Remark] = &[
    cut_off::remark,
    fastest_closed_loop::remark,
    narrow_margin::remark,
    unproven::remark,
    slow_part::remark,
    may_time_out::remark,
    deposed_leaders::remark,
];

pub(super) fn on_best(choice: &Choice<'_>) -> Vec<Remark> {
    ON_BEST.iter().map(|rule| rule(choice)).collect()
}

pub(super) fn on_slo(compliance: &Compliance<'_>) -> Vec<Remark> {
    ON_SLO.iter().map(|rule| rule(compliance)).collect()
}
