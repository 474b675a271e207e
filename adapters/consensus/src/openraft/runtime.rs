//! An async runtime without threads, clock or chance of its own: the driver's `now` and `seed` are all it has.
//!
//! openraft reaches its runtime through functions without `self`. So a node lends its clock and its generator to the thread
//! while it polls, and takes them back afterwards. Nodes can thus share a thread, and move between threads.

use std::cell::RefCell;
use std::convert::Infallible;
use std::fmt;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use openraft_rt::AsyncRuntime;
use openraft_rt_tokio::TokioRuntime;
use quorumbench_protocols::{Nanos, Prng};

/// The tasks of one node.
///
/// Tasks are polled in the order of their creation, not of their wake-ups, which Tokio's channels draw at random.
#[derive(Debug)]
pub(super) struct Executor {
    tasks: Vec<Task>,
    ambient: Ambient,
    /// The driver's time at the first run, which is zero for the tasks.
    origin: Option<Nanos>,
}

impl Executor {
    /// The most that the tasks' clock runs ahead of the driver's. `now` stands still during a turn, so openraft's pause of a
    /// microsecond between two completed writes would otherwise cost another turn.
    pub(super) const MAX_LEAD: Duration = Duration::from_micros(10);

    pub(super) fn seeded(seed: u64) -> Self {
        Self { tasks: Vec::new(), ambient: Ambient::new(seed), origin: None }
    }

    /// Adds a task, which the next run polls.
    pub(super) fn start(&mut self, future: impl Future<Output = ()> + Send + 'static) {
        self.tasks.push(Task::new(future.boxed()));
    }

    /// Returns the driver's time on the tasks' clock.
    pub(super) fn instant(&mut self, now: Nanos) -> Instant {
        Instant(now.saturating_since(*self.origin.get_or_insert(now)))
    }

    /// Returns a time on the tasks' clock as the driver's.
    pub(super) fn nanos(&self, instant: Instant) -> Nanos {
        self.origin.map_or(Nanos::ZERO, |origin| origin.later(instant.0))
    }

    /// Polls the tasks until all of them wait for input or for a later time.
    pub(super) fn run_until_idle(&mut self, now: Instant) {
        self.poll_woken(now);
        while self.next_timer() <= now + Self::MAX_LEAD {
            self.poll_woken(self.next_timer());
        }
    }

    /// The end of the earliest sleep.
    pub(super) fn next_timer(&self) -> Instant {
        self.tasks.iter().map(|task| task.timer).min().unwrap_or(Instant::NEVER)
    }

    fn poll_woken(&mut self, now: Instant) {
        let now = now.max(self.ambient.now);
        self.ambient.now = now;
        let _entered = Entered::new(&mut self.ambient);
        let mut has_polled = true;
        while has_polled {
            has_polled = false;
            self.tasks.retain_mut(|task| {
                let is_due = task.woken.0.load(Ordering::Relaxed) || task.timer <= now;
                has_polled |= is_due;
                !is_due || task.poll().is_pending()
            });
            AMBIENT.with_borrow_mut(|ambient| self.tasks.append(&mut ambient.spawned));
        }
    }
}

impl Drop for Executor {
    fn drop(&mut self) {
        let _entered = Entered::new(&mut self.ambient);
        self.tasks.clear();
    }
}

impl AsyncRuntime for Executor {
    type JoinError = oneshot::Canceled;
    type JoinHandle<T: Send + 'static> = oneshot::Receiver<T>;
    type Sleep = Sleep;
    type Instant = Instant;
    type TimeoutError = &'static str;
    type Timeout<R, T: Future<Output = R> + Send> = Timeout<T>;
    type ThreadLocalRng = AmbientPrng;
    // openraft's default channels, which need no Tokio runtime.
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: Send + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T: Future<Output: Send + 'static> + Send + 'static>(future: T) -> Self::JoinHandle<T::Output> {
        let (sender, handle) = oneshot::channel();
        let task = Task::new(future.map(|output| drop(sender.send(output))).boxed());
        AMBIENT.with_borrow_mut(|ambient| ambient.spawned.push(task));
        handle
    }

    fn sleep(duration: Duration) -> Sleep {
        Sleep(<Instant as openraft_rt::Instant>::now() + duration)
    }

    fn sleep_until(deadline: Instant) -> Sleep {
        Sleep(deadline)
    }

    fn timeout<R, F: Future<Output = R> + Send>(duration: Duration, future: F) -> Timeout<F> {
        Timeout { future: Box::pin(future), sleep: Self::sleep(duration) }
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(deadline: Instant, future: F) -> Timeout<F> {
        Timeout { future: Box::pin(future), sleep: Sleep(deadline) }
    }

    /// Returns `false`, because a task's panic unwinds into the driver.
    fn is_panic(_: &oneshot::Canceled) -> bool {
        false
    }

    fn thread_rng() -> AmbientPrng {
        AmbientPrng
    }

    fn new(_threads: usize) -> Self {
        Self::seeded(0)
    }

    /// Runs `future` beside the tasks, and skips the time in which all of them sleep.
    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        let mut future = pin!(future);
        let woken = Arc::new(Woken(AtomicBool::new(false)));
        let waker = Waker::from(Arc::clone(&woken));
        loop {
            self.ambient.timer = Instant::NEVER;
            let entered = Entered::new(&mut self.ambient);
            if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
                return output;
            }
            drop(entered);
            let timer = self.ambient.timer;
            self.poll_woken(self.ambient.now);
            if !woken.0.swap(false, Ordering::Relaxed) {
                let next = timer.min(self.next_timer());
                assert!(next < Instant::NEVER, "the future waits for input, which cannot come");
                self.poll_woken(next);
            }
        }
    }
}

struct Task {
    future: BoxFuture<'static, ()>,
    woken: Arc<Woken>,
    waker: Waker,
    /// The end of the earliest sleep that the last poll met. Each poll sets it anew, so no timer needs cancelling.
    timer: Instant,
}

impl Task {
    fn new(future: BoxFuture<'static, ()>) -> Self {
        let woken = Arc::new(Woken(AtomicBool::new(true)));
        Self { future, waker: Waker::from(Arc::clone(&woken)), woken, timer: Instant::NEVER }
    }

    fn poll(&mut self) -> Poll<()> {
        self.woken.0.store(false, Ordering::Relaxed);
        AMBIENT.with_borrow_mut(|ambient| ambient.timer = Instant::NEVER);
        let poll = self.future.as_mut().poll(&mut Context::from_waker(&self.waker));
        self.timer = AMBIENT.with_borrow(|ambient| ambient.timer);
        poll
    }
}

impl fmt::Debug for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Task").field("timer", &self.timer).finish_non_exhaustive()
    }
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// The part of a node's runtime that its tasks find on the thread.
#[derive(Debug)]
struct Ambient {
    now: Instant,
    prng: Prng,
    /// The end of the earliest sleep that the present poll has met.
    timer: Instant,
    spawned: Vec<Task>,
}

impl Ambient {
    const fn new(seed: u64) -> Self {
        Self { now: Instant(0), prng: Prng::new(seed), timer: Instant::NEVER, spawned: Vec::new() }
    }
}

thread_local! {
    static AMBIENT: RefCell<Ambient> = const { RefCell::new(Ambient::new(0)) };
}

/// A guard that lends a node's [`Ambient`] to the thread.
struct Entered<'a>(&'a mut Ambient);

impl<'a> Entered<'a> {
    fn new(ambient: &'a mut Ambient) -> Self {
        AMBIENT.with_borrow_mut(|current| std::mem::swap(current, ambient));
        Self(ambient)
    }
}

impl Drop for Entered<'_> {
    fn drop(&mut self) {
        AMBIENT.with_borrow_mut(|current| std::mem::swap(current, self.0));
    }
}

/// Nanoseconds since a node's first turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Instant(u64);

impl Instant {
    pub(super) const NEVER: Self = Self(u64::MAX);
}

impl openraft_rt::Instant for Instant {
    fn now() -> Self {
        AMBIENT.with_borrow(|ambient| ambient.now)
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration.as_nanos().try_into().ok()?).map(Self)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration.as_nanos().try_into().ok()?).map(Self)
    }
}

impl Add<Duration> for Instant {
    type Output = Self;
    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(duration.as_nanos().try_into().unwrap_or(u64::MAX)))
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;
    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(duration.as_nanos().try_into().unwrap_or(u64::MAX)))
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

impl Sub for Instant {
    type Output = Duration;
    fn sub(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

/// A future that ends at an instant.
#[derive(Debug)]
pub(super) struct Sleep(Instant);

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<()> {
        AMBIENT.with_borrow_mut(|ambient| {
            if ambient.now >= self.0 {
                return Poll::Ready(());
            }
            ambient.timer = ambient.timer.min(self.0);
            Poll::Pending
        })
    }
}

/// A future with a deadline.
#[derive(Debug)]
pub(super) struct Timeout<F> {
    future: Pin<Box<F>>,
    sleep: Sleep,
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, &'static str>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match self.future.poll_unpin(context) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => self.sleep.poll_unpin(context).map(|()| Err("timed out")),
        }
    }
}

/// The generator of the node that is being polled.
#[derive(Debug)]
pub(super) struct AmbientPrng;

impl rand_core::TryRng for AmbientPrng {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        self.try_next_u64().map(|bits| bits as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(AMBIENT.with_borrow_mut(|ambient| ambient.prng.next_u64()))
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        AMBIENT.with_borrow_mut(|ambient| bytes.fill_with(|| ambient.prng.next_u64() as u8));
        Ok(())
    }
}
