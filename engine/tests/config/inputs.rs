//! Overrides of invalid values, and round trips as spreadsheets write them.

use std::fs;

use quorumbench_config::spec::Spec;

#[test]
fn an_override_replaces_an_invalid_value_of_the_file() {
    let parse = |set: &[String]| Spec::parse("name = 'x'\nload.clients = 100", "x.toml", set);
    assert!(parse(&[]).expect_err("too many").help.is_some_and(|help| help.contains("load.outstanding")));
    assert_eq!(parse(&["clients=64".into()]).expect("replaced").points()[0].load.clients, 64);
}

/// Returns the round trips in a file, or the error.
fn round_trips(text: &str) -> Result<String, String> {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    fs::write(&file, text).expect("written");
    let network = format!("network = {{ regions = 'a,b,c', round_trips = '{}' }}", file.path().display());
    let spec = Spec::parse(&format!("name = 'x'\ncluster.transport = 'sim'\n{network}"), "x.toml", &[]);
    let points = spec.map_err(|error| error.message)?.points();
    Ok(points[0].network.round_trips.as_ref().expect("regions").to_string())
}

#[test]
fn a_round_trip_may_have_an_exponent() {
    let plain = round_trips("a-b 68ms\na-c 141.9ms\nb-c 205ms").expect("a list");
    for time in ["1.419E+02", "1419e-1", "1.419E+02 ms", "1.419E+02ms"] {
        assert_eq!(round_trips(&format!("a,b,68\na,c,{time}\nb,c,205")).as_ref(), Ok(&plain), "{time}");
    }
    assert_eq!(round_trips("a-b 68ms\na-c 1.419E+02ms\nb-c 205ms"), Ok(plain));
}

#[test]
fn a_bad_pair_is_reported_with_its_line() {
    for (text, line) in
        [("a-b 68ms\na-c x\nb-c 205ms", 2), ("a,b,abc\na,c,12\nb,c,205", 1), ("a,b,68\nb,c,205\na,c", 3)]
    {
        let message = round_trips(text).expect_err("a bad pair");
        assert!(message.contains(&format!("in line {line},")), "{message}");
    }
}
