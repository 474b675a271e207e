//! Tests of the recorder.

use quorumbench_protocols::Prng;

use super::*;

const SECOND: u64 = INTERVAL_NS;

fn recorder() -> Recorder {
    Recorder::new(Window { from: Nanos(SECOND), until: Nanos(4 * SECOND) })
}

#[test]
fn only_what_was_intended_in_the_window_counts() {
    let mut recorder = recorder();
    for intended in [SECOND - 1, SECOND, 4 * SECOND - 1, 4 * SECOND] {
        recorder.sent(Nanos(intended + 10), 1);
        recorder.took(Nanos(intended + 30), Nanos(intended), Nanos(intended + 10), 1);
        recorder.answered(Nanos(intended + 30), Nanos(intended + 10), 1);
    }
    let recording = recorder.finish();
    assert_eq!((recording.response.len(), recording.tally.intended), (2, 2));
    assert_eq!((recording.response.max(), recording.service.max(), recording.send_lag.max()), (30, 20, 10));
    assert_eq!(recording.tally.completed, 2, "answered in the window, whenever intended");
}

#[test]
fn intervals_cover_the_window_and_add_up() {
    let mut recorder = recorder();
    for at in [SECOND + 5, SECOND + 6, 3 * SECOND + 5] {
        recorder.sent(Nanos(at), 4);
        recorder.answered(Nanos(at + 100), Nanos(at), 4);
        recorder.took(Nanos(at + 100), Nanos(at), Nanos(at), 4);
    }
    recorder.sent(Nanos(4 * SECOND - 1), 1);
    recorder.gave_up(Nanos(9 * SECOND), Nanos(4 * SECOND - 1), Nanos(4 * SECOND - 1), 1);
    let recording = recorder.finish();
    let seen: Vec<_> = recording.intervals.iter().map(|each| (each.completed, each.response.len())).collect();
    assert_eq!(seen, [(8, 8), (0, 0), (4, 5)]);
    assert_eq!((recording.response.len(), recording.tally.unanswered), (13, 1));
    assert!(recording.response.max() > 4 * SECOND, "what was given up is the worst, and is there");
}

#[test]
fn abandoned_commands_count_in_the_last_interval() {
    let mut recorder = recorder();
    let sent = Nanos(SECOND + 5);
    recorder.sent(sent, 2);
    recorder.took(sent + 10, sent, sent, 1);
    recorder.answered(sent + 10, sent, 1);
    recorder.gave_up(Nanos(9 * SECOND), sent, sent, 1);
    let seen = recorder.finish().intervals.into_iter().map(|each| (each.completed, each.response.len()));
    assert_eq!(seen.collect::<Vec<_>>(), [(1, 1), (0, 0), (0, 1)]);
}

#[test]
fn a_closed_loop_counts_commands_in_flight_throughout_the_window() {
    let recorded = |recorder: Recorder, end: u64| {
        let mut recorder = recorder;
        recorder.sent(Nanos(7), 3);
        recorder.gave_up(Nanos(end), Nanos(7), Nanos(7), 3);
        let Recording { tally, response, .. } = recorder.finish();
        (tally.intended, tally.unanswered, response.len(), response.min_nz() > 4 * SECOND)
    };
    assert_eq!(recorded(recorder().of_closed_loop(), 5 * SECOND), (3, 3, 3, true));
    assert_eq!(recorded(recorder().of_closed_loop(), 2 * SECOND).0, 0, "others were sent in its place");
    assert_eq!(recorded(recorder(), 5 * SECOND).0, 0, "an open loop sends whatever is in flight");
}

/// Each client sends 1000 commands per second, with response times that differ by a factor of up to 20.
#[test]
fn a_day_of_64_clients_fits_into_a_gibibyte() {
    const SECONDS: u64 = 3;
    const PER_SECOND: u64 = 1000;
    let window = Window { from: Nanos(0), until: Nanos(SECONDS * SECOND) };
    let mut all = Past::default();
    for client in 0..64 {
        let (mut recorder, mut prng) = (Recorder::new(window), Prng::new(client));
        for sent in (0..SECONDS * PER_SECOND).map(|command| Nanos(command * SECOND / PER_SECOND)) {
            let answered = sent + (2e5 * 20_f64.powf(prng.unit())) as u64;
            recorder.sent(sent, 1);
            recorder.answered(answered, sent, 1);
            recorder.took(answered, sent, sent, 1);
            if let Some(past) = recorder.take_past() {
                assert_eq!(past.intervals.len(), 1, "none is kept here for longer than its second");
                all.merge(&past);
            }
        }
        all.merge(&recorder.end().1);
    }
    let all = all.intervals;
    assert_eq!(all.iter().map(|each| each.response.unpack().len()).sum::<u64>(), 64 * SECONDS * PER_SECOND);
    let a_second = postcard::to_allocvec(&all).expect("bytes").len() / SECONDS as usize;
    assert!(a_second * 86_400 < 1 << 30, "{a_second} bytes");
}

#[test]
fn littles_law_holds_for_a_steady_stream() {
    let mut recorder = recorder();
    // A command every microsecond, each in flight for three, gives three in flight on average.
    for at in 0..5_000_000_u64 {
        recorder.sent(Nanos(at * 1000), 1);
        if at >= 3 {
            recorder.answered(Nanos(at * 1000), Nanos((at - 3) * 1000), 1);
        }
    }
    let Recording { tally, .. } = recorder.finish();
    let in_flight = tally.in_flight_ns as f64 / (3 * SECOND) as f64;
    assert!((in_flight - 3.0).abs() < 0.01, "{in_flight}");
    assert_eq!(tally.service_sum_ns / u128::from(tally.completed), 3000);
}

#[test]
fn records_merge() {
    let record = |at: u64| {
        let mut recorder = recorder();
        recorder.sent(Nanos(at), 1);
        recorder.took(Nanos(at + 7), Nanos(at), Nanos(at), 1);
        recorder.answered(Nanos(at + 7), Nanos(at), 1);
        recorder.finish()
    };
    let mut sum = record(SECOND);
    sum.merge(&record(2 * SECOND));
    let completed: Vec<_> = sum.intervals.iter().map(|each| each.completed).collect();
    assert_eq!((sum.response.len(), sum.tally.completed, completed), (2, 2, vec![1, 1, 0]));
}
