//! A timer with microsecond precision: tokio's own timers tick in milliseconds.

use std::io;
use std::os::fd::OwnedFd;
use std::task::{Context, Poll};

use quorumbench_protocols::Nanos;
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::sleep::{timeout, timespec};

/// A timer that wakes the node like a socket does.
#[derive(Debug)]
pub(super) struct Alarm {
    timer: AsyncFd<OwnedFd>,
    set_to: Nanos,
}

impl Alarm {
    pub(super) fn new() -> io::Result<Self> {
        let timer = timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?;
        #[expect(
            deprecated,
            reason = "its replacement is unsafe, for types whose descriptor may change; an OwnedFd's cannot"
        )]
        let timer = AsyncFd::with_interest(timer, Interest::READABLE)?;
        Ok(Self { timer, set_to: Nanos::ZERO })
    }

    /// Wakes the node at `until` at the latest, and returns whether that took a system call. Deadlines move ahead with
    /// every turn, so a running timer is left to fire early, and only then set again. Setting it each time raised a
    /// round trip from 15 to 28 us, because a virtual machine's timers go through its host.
    pub(super) fn set(&mut self, cx: &mut Context<'_>, now: Nanos, until: Nanos) -> io::Result<bool> {
        if until <= now {
            cx.waker().wake_by_ref();
            return Ok(false);
        }
        // Clears earlier expirations.
        while let Poll::Ready(rang) = self.timer.poll_read_ready(cx)? {
            let mut rang = rang;
            rang.clear_ready();
        }
        if until == Nanos::NEVER || (now < self.set_to && self.set_to <= until) {
            return Ok(false);
        }
        let zero = Timespec { tv_sec: 0, tv_nsec: 0 };
        let once = Itimerspec { it_interval: zero, it_value: timespec(timeout(now, until)) };
        timerfd_settime(&self.timer, TimerfdTimerFlags::empty(), &once)?;
        self.set_to = until;
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;
    use std::time::Duration;

    use rustix::time::timerfd_gettime;
    use tokio::runtime::Builder;

    use super::*;

    #[test]
    fn the_timer_is_never_set_later_than_the_earliest_deadline() -> io::Result<()> {
        const SHORT_NS: u64 = 200_000;
        const HOUR_NS: u64 = 3_600_000_000_000;
        let runtime = Builder::new_current_thread().enable_io().build()?;
        let _registers_here = runtime.enter();
        let mut alarm = Alarm::new()?;
        let mut cx = Context::from_waker(Waker::noop());
        assert!(alarm.set(&mut cx, Nanos::ZERO, Nanos(HOUR_NS))?);
        assert!(alarm.set(&mut cx, Nanos::ZERO, Nanos(SHORT_NS))?, "an earlier deadline sets it again");
        assert!(!alarm.set(&mut cx, Nanos(1), Nanos(1 + SHORT_NS))?, "a later one costs no system call");
        let left = Duration::try_from(timerfd_gettime(&alarm.timer)?.it_value).expect("it is not negative");
        assert!(left <= Duration::from_nanos(SHORT_NS), "{left:?}");
        Ok(())
    }
}
