//! The search for the highest rate that is sustained. `run` and `tune` both use it, each on its own scale of rates.

/// The rates that a search may try.
pub(crate) trait RateScale {
    /// Returns a higher rate than one that was sustained; `None` at the end of the scale.
    fn above(&self, rate: f64) -> Option<f64>;

    /// Returns a lower rate than one that was not.
    fn below(&self, rate: f64) -> Option<f64>;

    /// Returns a rate between two others; `None` if they are close enough.
    fn between(&self, low: f64, high: f64) -> Option<f64>;

    /// Makes the next move up or down a longer one.
    fn lengthen_stride(&mut self);
}

/// The rates between which max throughput lies.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Bracket {
    /// The highest rate that was sustained.
    pub(crate) low: Option<f64>,
    /// The lowest rate above it that was not.
    pub(crate) high: Option<f64>,
}

/// Moves from a `guess` in growing strides until the verdict changes, and then bisects. The upper end must fail so many `tries`,
/// because a stall of the machine looks like overload.
pub(crate) fn bracket<E>(
    scale: &mut dyn RateScale,
    guess: f64,
    tries: usize,
    is_sustained: &mut dyn FnMut(f64) -> Result<bool, E>,
) -> Result<Bracket, E> {
    let (mut rate, mut low) = (guess, None);
    // A rate for each failure, the lowest last.
    let mut failures: Vec<f64> = Vec::new();
    loop {
        if is_sustained(rate)? {
            low = Some(rate);
            failures.retain(|&failed| failed > rate);
        } else {
            failures.push(rate);
        }
        let high = failures.last().copied();
        let next = match (low, high) {
            (Some(low), Some(high)) => {
                let is_certain = failures.iter().filter(|&&failed| failed <= high).count() >= tries;
                scale.between(low, high).or((!is_certain).then_some(high))
            }
            (Some(low), None) => scale.above(low),
            (None, _) => scale.below(rate),
        };
        let Some(next) = next else { return Ok(Bracket { low, high }) };
        rate = next;
        scale.lengthen_stride();
    }
}
