//! Zipf-distributed keys.

use std::sync::Arc;

use quorumbench_protocols::Prng;

/// Zipf's distribution: the probability of key `k`, counted from 1, is proportional to `k` to the power of minus `exponent`.
///
/// Keys are grouped in narrow bands. A draw picks a band by the alias method (Vose 1991) and a key in it, and rejects that key by
/// as much as it is less likely than the band's first. That rarely takes a power, which the load generator could not afford.
#[derive(Clone, Debug)]
pub struct Zipf {
    exponent: f64,
    bands: Arc<[Band]>,
}

/// Consecutive keys. Shares are in units of 2^-64.
#[derive(Clone, Copy, Debug)]
struct Band {
    /// The first key, counted from 1.
    first: u64,
    keys: u64,
    /// The share of draws that even the last key is accepted in.
    accepted: u64,
    /// The share of this band's picks that it keeps. The others go to the band `alias`.
    kept: u64,
    alias: usize,
}

impl Zipf {
    /// Creates the distribution over keys from 0 to `count` - 1.
    ///
    /// # Panics
    /// If there are no keys, or the exponent is negative or no number.
    pub fn new(count: u64, exponent: f64) -> Self {
        assert!(
            count > 0 && exponent >= 0.0 && exponent.is_finite(),
            "Zipf needs at least one key, and a finite exponent of at least zero"
        );
        let width = |first: u64| first.div_ceil(KEYS_BEFORE_BAND);
        let firsts = std::iter::successors(Some(1), |&first| u64::checked_add(first, width(first)));
        let band = |(alias, first): (usize, u64)| {
            let keys = width(first).min(count - first + 1);
            Band {
                first,
                keys,
                accepted: share(likelihood(first + (keys - 1), first, exponent)),
                kept: u64::MAX,
                alias,
            }
        };
        let mut bands: Vec<_> = firsts.take_while(|&first| first <= count).enumerate().map(band).collect();
        let weights = bands.iter().map(|band| band.keys as f64 * likelihood(band.first, 1, exponent)).collect();
        set_aliases(&mut bands, weights);
        Self { exponent, bands: bands.into() }
    }

    /// Draws a key; 0 is the most likely.
    #[inline]
    pub fn draw(&self, prng: &mut Prng) -> u64 {
        loop {
            let (picked, chance) = below(prng, self.bands.len() as u64);
            let Band { kept, alias, .. } = self.bands[picked as usize];
            let band = &self.bands[std::hint::select_unpredictable(chance <= kept, picked as usize, alias)];
            let (offset, chance) = below(prng, band.keys);
            let key = band.first + offset;
            if chance <= band.accepted || chance <= share(likelihood(key, band.first, self.exponent)) {
                return key - 1;
            }
        }
    }
}

/// Lets each band that is lighter than the mean pass the rest of its picks to a heavier one.
fn set_aliases(bands: &mut [Band], mut weights: Vec<f64>) {
    let mean = weights.iter().sum::<f64>() / weights.len() as f64;
    let (mut light, mut heavy): (Vec<_>, Vec<_>) = (0..bands.len()).partition(|&band| weights[band] < mean);
    while let Some((giver, taker)) = light.pop().zip(heavy.pop()) {
        bands[giver] = Band { kept: share(weights[giver] / mean), alias: taker, ..bands[giver] };
        weights[taker] -= mean - weights[giver];
        if weights[taker] < mean { light.push(taker) } else { heavy.push(taker) }
    }
}

/// Returns a number below `bound`, and the unused part of its randomness as a share.
#[inline(always)]
fn below(prng: &mut Prng, bound: u64) -> (u64, u64) {
    let product = u128::from(prng.next_u64()) * u128::from(bound);
    ((product >> 64) as u64, product as u64)
}

/// Returns the probability of a key, relative to that of another.
fn likelihood(key: u64, other: u64, exponent: f64) -> f64 {
    (key as f64 / other as f64).powf(-exponent)
}

fn share(fraction: f64) -> u64 {
    (fraction * u64::MAX as f64) as u64
}

/// A band has one key for so many before it.
const KEYS_BEFORE_BAND: u64 = 32;

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies Pearson's chi-squared test against the definition, at a significance level of 0.0001 with a fixed seed.
    #[test]
    fn keys_come_as_often_as_the_definition_says() {
        const KEYS: usize = 20;
        const DRAWS: u32 = 200_000;
        for exponent in [0.0, 0.3, 0.99, 1.0, 1.01, 1.7, 3.0] {
            let (zipf, mut prng) = (Zipf::new(KEYS as u64, exponent), Prng::new(11));
            let mut hits = [0_u32; KEYS];
            (0..DRAWS).for_each(|_| hits[zipf.draw(&mut prng) as usize] += 1);
            let weights: Vec<f64> = (1..=KEYS).map(|key| (key as f64).powf(-exponent)).collect();
            let scale = f64::from(DRAWS) / weights.iter().sum::<f64>();
            let terms = hits.iter().zip(&weights).map(|(&hits, weight)| {
                let expected = weight * scale;
                (f64::from(hits) - expected).powi(2) / expected
            });
            let chi_squared: f64 = terms.sum();
            assert!(chi_squared < 51.0, "exponent {exponent}: {chi_squared} for 19 degrees of freedom");
        }
    }

    /// Beyond the first keys, a band has several.
    #[test]
    fn keys_within_a_band_follow_the_definition() {
        let (zipf, mut prng) = (Zipf::new(400, 1.0), Prng::new(11));
        let mut hits = [0_u32; 400];
        (0..1_000_000).for_each(|_| hits[zipf.draw(&mut prng) as usize] += 1);
        let scale = 1e6 / (1..=400).map(|key| 1.0 / f64::from(key)).sum::<f64>();
        let term =
            |(key, hits): (u32, u32)| (f64::from(hits) - scale / f64::from(key)).powi(2) * f64::from(key) / scale;
        let chi_squared: f64 = (1..).zip(hits).map(term).sum();
        assert!(chi_squared < 513.0, "{chi_squared} for 399 degrees of freedom");
    }

    #[test]
    fn one_key_and_a_trillion() {
        let mut prng = Prng::new(1);
        for exponent in [0.0, 0.99, 1.0, 5.0] {
            assert_eq!(Zipf::new(1, exponent).draw(&mut prng), 0);
            let many = Zipf::new(1 << 40, exponent);
            assert!((0..1000).all(|_| many.draw(&mut prng) < 1 << 40));
        }
    }
}
