//! Computes points in virtual time on all cores, ahead of the thread that takes their results in order.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crossbeam::channel::{Receiver, Sender, unbounded};
use quorumbench_config::spec::{Point, Run};
use quorumbench_harness::cluster::Footprint;
use quorumbench_machines::host;

/// The results of a list of tasks, which other threads compute. `P` is the progress of a task, and `T` its result.
pub(crate) struct Ahead<'a, P, T> {
    tasks: Sender<usize>,
    /// The tasks that no thread has been given yet.
    unassigned: std::ops::Range<usize>,
    max_tasks: usize,
    reports: Receiver<(usize, Report<P, T>)>,
    results: BTreeMap<usize, T>,
    stop: &'a AtomicBool,
}

enum Report<P, T> {
    Progress(P),
    End(thread::Result<T>),
}

/// A function that computes the task with an index. It reports its progress, and ends soon after its flag is set.
pub(crate) type Compute<'a, P, T> = dyn Fn(usize, &AtomicBool, &mut dyn FnMut(P)) -> T + Sync + 'a;

impl<P: Send, T: Send> Ahead<'_, P, T> {
    /// Computes `count` tasks on so many threads while `consume` runs. Tasks that it leaves are abandoned.
    pub(crate) fn scope<R>(
        count: usize,
        threads: usize,
        compute: &Compute<'_, P, T>,
        consume: impl FnOnce(&mut Ahead<'_, P, T>) -> R,
    ) -> R {
        let stop = &AtomicBool::new(false);
        let (tasks, assigned) = unbounded();
        let (reporter, reports) = unbounded();
        thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| work(&assigned, compute, stop, &reporter));
            }
            let max_tasks = threads * MAX_TASKS_PER_THREAD;
            consume(&mut Ahead { tasks, unassigned: 0..count, max_tasks, reports, results: BTreeMap::new(), stop })
        })
    }

    /// Waits for the result of a task, and drops those of earlier ones. `interrupted` stops all tasks.
    pub(crate) fn take(&mut self, index: usize, interrupted: &AtomicBool, progress: &mut dyn FnMut(P)) -> T {
        let more = (index + self.max_tasks).saturating_sub(self.unassigned.start);
        self.unassigned.by_ref().take(more).for_each(|task| _ = self.tasks.send(task));
        self.results = self.results.split_off(&index);
        loop {
            if let Some(result) = self.results.remove(&index) {
                return result;
            }
            self.stop.fetch_or(interrupted.load(Ordering::Relaxed), Ordering::Relaxed);
            match self.reports.recv_timeout(PAUSE) {
                Ok((task, Report::End(result))) => {
                    self.results.insert(task, result.unwrap_or_else(|panic| resume_unwind(panic)));
                }
                Ok((task, Report::Progress(so_far))) if task == index => progress(so_far),
                Ok(_) | Err(_) => {}
            }
        }
    }
}

impl<P, T> Drop for Ahead<'_, P, T> {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

fn work<P, T>(
    assigned: &Receiver<usize>,
    compute: &Compute<'_, P, T>,
    stop: &AtomicBool,
    reporter: &Sender<(usize, Report<P, T>)>,
) {
    for task in assigned {
        let mut reported = Instant::now();
        let progress = &mut |so_far| {
            if reported.elapsed() >= PAUSE {
                reported = Instant::now();
                let _ = reporter.send((task, Report::Progress(so_far)));
            }
        };
        let result = catch_unwind(AssertUnwindSafe(|| compute(task, stop, progress)));
        if reporter.send((task, Report::End(result))).is_err() {
            return;
        }
    }
}

/// Returns the number of these points that may be simulated at once: one for each core, as far as half the free memory reaches.
pub(crate) fn threads_for<'a>(points: impl ExactSizeIterator<Item = &'a Point>, run: Run) -> usize {
    let most = host::cores().min(points.len());
    let bytes = points.map(|point| expected_bytes(point, run)).max().unwrap_or(1);
    let fit = host::doctor::available_bytes().map_or(usize::MAX, |free| (free / 2 / bytes) as usize);
    most.min(fit).max(1)
}

fn expected_bytes(point: &Point, run: Run) -> u64 {
    let preloaded = point.preloaded_keys() * point.bytes_per_preloaded_key() as u64;
    let written = Footprint::of(point, run).map_or(0, |footprint| footprint.bytes(point));
    USUAL_BYTES + preloaded + written as u64
}

/// The memory of a point without its keys, with room for queues, logs and the trace of `--check`.
const USUAL_BYTES: u64 = 512 << 20;
/// A long point keeps the other threads busy with this many shorter ones, whose results wait in memory.
const MAX_TASKS_PER_THREAD: usize = 16;
/// The time between two reports of progress, and two looks at the flag that interrupts.
const PAUSE: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn tasks_run_at_once_and_their_results_come_in_order() {
        let (pair, never) = (Barrier::new(2), AtomicBool::new(false));
        let compute = |task, _: &AtomicBool, _: &mut dyn FnMut(())| {
            pair.wait();
            10 * task
        };
        let taken = Ahead::scope(100, 2, &compute, |ahead| [0, 1, 50, 99].map(|at| ahead.take(at, &never, &mut drop)));
        assert_eq!(taken, [0, 10, 500, 990]);
    }

    #[test]
    fn an_interruption_and_an_early_end_stop_the_tasks() {
        let endless = |task, stop: &AtomicBool, _: &mut dyn FnMut(())| {
            while task > 0 && !stop.load(Ordering::Relaxed) {
                thread::yield_now();
            }
            task
        };
        assert_eq!(Ahead::scope(9, 2, &endless, |ahead| ahead.take(0, &AtomicBool::new(false), &mut drop)), 0);
        assert_eq!(Ahead::scope(9, 2, &endless, |ahead| ahead.take(1, &AtomicBool::new(true), &mut drop)), 1);
    }

    #[test]
    #[should_panic(expected = "a bug")]
    fn a_panic_reaches_the_thread_that_waits() {
        let broken = |_, _: &AtomicBool, _: &mut dyn FnMut(())| -> u8 { panic!("a bug") };
        Ahead::scope(3, 2, &broken, |ahead| ahead.take(0, &AtomicBool::new(false), &mut drop));
    }
}
