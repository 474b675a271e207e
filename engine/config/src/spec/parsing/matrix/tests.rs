//! Tables in many forms, ambiguous ones, and damaged ones.

use quorumbench_protocols::Prng;

use super::*;

const PLAIN: &str = "a-b 68ms, a-c 145500us, b-c 205ms";

fn read(text: &str) -> Result<String, String> {
    Matrix::parse(text)?.pick(&["a", "b", "c"].map(String::from), Span::RoundTrip).map(|regions| regions.to_string())
}

const FORMS: [&str; 14] = [
    "c,b,to,a\n1.455E+02,6.8e1,a,\n205,,b,68\n,205,c,145.5",
    ",a,b,c\na,0,68,145.5\nb,68,0,205\nc,145.5,205,0",
    "Round trips, 2026\n\nfrom / to;A;B;C\nA;-;67;145,5\nB;69;-;205\nC;145,5;205;-\n\nMeasured by us",
    "rtt (us)\ta\tb\tc\na\t\t68,000\t145,500.0\nb\t\t\t205 000\nc\t\t\t",
    "| | **a** | **b** | **c** |\n|---|--:|--:|--:|\n| a | n/a | | |\n| b | 68 ms | | |\n| c | 0.1455s | 205ms | |",
    "a b c\na 0 68 145.5\nb 68 0 205\nc 145.5 205 0",
    "\"a\",\"b\",\"c\"\n\"a\",NA,68,\"145,5\"\n\"b\",68,NA,205\n\"c\",\"145,5\",205,NA",
    "source,b\na,68\nc,205\n\nsource,c,d\na,145.5,9\nd,timeout,0",
    "a,b,68\na,c,145.5\nb,c,205",
    "# pings\nfrom,to,rtt_us\nb,a,68000\na,b,68000\nc,a,145500\nfrom,to,rtt_us\nb,c,205000\nb,d,?",
    ",date,src,dst,min,avg,max\n0,2026-01-02,a,b,1,68,300\n1,2026-01-02,a,c,1,145.5,300\n2,2026-01-02,b,c,1,205,300",
    "cloud|from|to|ms\nown|a|b|68\nown|a|c|145.5\nown|b|c|205",
    "a b 68 ms\na c 145.5 ms\nb c 205 ms",
    ",a (ms),b (ms),c (ms),note\na,,68,145.5,near\nb,68,,205,far\nc,145.5,205,,far",
];

#[test]
fn every_form_of_a_table_gives_the_same_round_trips() {
    for text in FORMS {
        assert_eq!(read(text).as_deref(), Ok(PLAIN), "{text}");
    }
}

#[test]
fn regions_may_be_ip_addresses() {
    // The first two of each have the same digits.
    for [a, b, c] in [["192.0.2.11", "192.0.21.1", "192.0.2.3"], ["2001:db8::1:1", "2001:db8::11", "::1"]] {
        let expected = format!("{a}-{b} 68ms, {a}-{c} 145500us, {b}-{c} 205ms");
        for text in [
            format!("from,to,rtt\n{a},{b},68ms\n{a},{c},145.5ms\n{b},{c},205ms"),
            format!("{a} {b} 68\n{a} {c} 145.5\n{b} {c} 205"),
            format!("probe,src,dst,rtt,state\np,{a},{b},68,ok\np,{a},{c},145.5,ok\np,{b},{c},205,ok"),
            format!(",{a},{b},{c}\n{a},0,68,145.5\n{b},68,0,205\n{c},145.5,205,0"),
        ] {
            let regions = Matrix::parse(&text).and_then(|it| it.pick(&[a, b, c].map(String::from), Span::RoundTrip));
            assert_eq!(regions, Ok(Regions::parse(&expected).expect("pairs")), "{text}");
        }
    }
}

#[test]
fn hosts_with_a_name_and_an_address_go_by_the_name() {
    let rows = "a,192.0.2.1,b,192.0.2.2,68\na,192.0.2.1,c,192.0.2.3,145.5\nb,192.0.2.2,c,192.0.2.3,205";
    for head in ["src,src_ip,dst,dst_ip,rtt", "host,ip,peer,ip,rtt"] {
        assert_eq!(read(&format!("{head}\n{rows}")).as_deref(), Ok(PLAIN), "{head}");
    }
}

#[test]
fn a_unit_counts_anywhere_in_the_titles() {
    let columns = [
        "RTT µs",
        "rtt usec",
        "rtt/us",
        "micro-seconds",
        "rtt_us_p50",
        "avgRttUs",
        "RTT_US",
        "us",
        "µsec",
        "elapsedMicros",
    ];
    let columns = columns.map(|title| (format!("from,to,{title}"), ""));
    let others = [
        ("# Round trips (µs)\nfrom,to,rtt", ""),
        ("unit: us", ""),
        ("from,to,rtt,unit", ",us"),
        ("from,to,rtt_us,jitter_ms", ",1"),
        ("from,to,avgrtt us,bitrate_bps", ",1"),
    ];
    for (head, end) in columns.into_iter().chain(others.map(|(head, end)| (head.to_owned(), end))) {
        let text = format!("{head}\na,b,120{end}\na,c,820{end}\nb,c,710{end}");
        assert_eq!(read(&text).as_deref(), Ok("a-b 120us, a-c 820us, b-c 710us"), "{text}");
    }
    assert_eq!(read("a,b,68,ms\na,c,145500,us\nb,c,0.205,s").as_deref(), Ok(PLAIN));
}

#[test]
fn words_that_only_look_like_units_change_nothing() {
    for title in ["# every 5 seconds", "second run", "pings in us-east", "region(s)", "Bob's pings", "# not one-way"] {
        assert_eq!(read(&format!("{title}\na,b,68\na,c,145.5\nb,c,205")).as_deref(), Ok(PLAIN), "{title}");
    }
    let matrix = Matrix::parse(",us,eu,ap\nus,,80,9\neu,80,,9\nap,9,9,").expect("a matrix");
    assert_eq!(matrix.pick(&matrix.names()[..2], Span::RoundTrip).ok(), Regions::parse("us-eu 80ms").ok());
}

#[test]
fn one_way_delays_must_be_declared_and_then_add_up() {
    for title in ["# One-way latency", "one way delays", "from to owd_ms", "from to OneWayMs", "from to RTT/2"] {
        let text = format!("{title}\na b 33\nb a 35\na c 72.75\nb c 102.5");
        assert!(read(&text).is_err_and(|why| why.contains("`one-way:`")), "{title}");
        let matrix = Matrix::parse(&text).expect("a table");
        assert_eq!(matrix.pick(matrix.names(), Span::OneWay).ok(), Regions::parse(PLAIN).ok(), "{title}");
    }
}

#[test]
fn one_way_delays_may_be_asymmetric_and_are_not_read_from_another_column() {
    let one_way = |text| Matrix::parse(text).and_then(|matrix| matrix.pick(matrix.names(), Span::OneWay));
    assert_eq!(one_way("from,to,owd\na,b,8\nb,a,30").ok(), Regions::parse("a-b 38ms").ok());
    assert!(one_way("from,to,rtt,owd\na,b,20,8").is_err_and(|why| why.contains("`owd` in line 1")));
}

#[test]
fn unusual_spellings_of_microseconds_are_not_read_as_milliseconds() {
    for unit in ["Âµs", "㎲", "&micro;s", "($\\mu$s)", "Mikrosekunden", "æs", "(100us)", "[0.1 ms]"] {
        let result = read(&format!("from,to,RTT {unit}\na,b,8\na,c,4\nb,c,2"));
        assert!(result.is_err_and(|why| why.contains("may or may not name the unit")), "{unit}");
    }
}

#[test]
fn a_diagonal_is_the_round_trip_within_a_region() {
    assert_eq!(read(",a,b,c\na,2,68,145.5\nb,68,0,205\nc,145.5,205,1.5"), Ok(format!("{PLAIN}, a-a 2ms, c-c 1500us")));
}

#[test]
fn regions_are_picked_by_their_code_or_by_their_name_in_any_spelling() {
    let text =
        "to,us-east-1,East US 2,São Paulo\nUS East (Virginia) us-east-1,,8,115\nEast US 2,8,,117\nSão Paulo,115,117,";
    let matrix = Matrix::parse(text).expect("a matrix");
    assert_eq!(matrix.names(), ["us-east-1", "East-US-2", "São-Paulo"]);
    let picked = matrix.pick(&["eastus2", "Sao-Paulo"].map(String::from), Span::RoundTrip);
    assert_eq!(picked.map(|regions| regions.to_string()).as_deref(), Ok("eastus2 Sao-Paulo 117ms"));
}

#[test]
fn an_ambiguous_table_names_the_cell() {
    for (text, why) in [
        ("a;b;1,234\na;c;5\nb;c;6", "`1,234` in line 1, column 3 may have a decimal sign or thousands"),
        ("a,b,0.068\n\na,c,0.145\nb,c,0.205", "`0.205` in line 4, column 3 has no unit"),
        ("a,b,68000\na,c,1\nb,c,2", "`68000` in line 1, column 3 has no unit"),
        ("a,b,68\na,c,900us\nb,c,2ms", "`68` in line 1, column 3 has no unit"),
        ("a,b,68\na,b,69\na,c,1\nb,c,2", "`69` in line 2, column 3 are both from a to b"),
        ("a,b,68\nb,a,680\na,c,1\nb,c,2", "`680` in line 2, column 3 are the same round trip"),
        ("a,b,68\na,c,fast\nb,c,2", "`fast` in line 2, column 3 is not a time"),
        ("a,b,68\na,c,-5\nb,c,2", "`-5` in line 2, column 3 is not a time"),
        (",a,b,c\na,,68,-\nb,68,,3\nc,-,3,", "no time between a and c, only `-` in line 2, column 4"),
        ("from,to,p90,p99\na,b,1,2", "`p90` in line 1, column 3 and `p99` in line 1, column 4 may each be"),
        ("one-way delay,a,b,c\na,,3,4\nb,3,,5", "`one-way delay` in line 1, column 1 refers to one-way delays"),
        ("in seconds\nfrom,to,rtt (ms)\na,b,1\na,c,1\nb,c,1", "name different units"),
        ("a,b,68\nb,d,1", "no region `c`"),
        ("from,to,Mbit/s\na,b,8\na,c,4\nb,c,2", "`Mbit/s` in line 1, column 3 does not refer to a time"),
        ("from,rtt\na,1\na,2\nb,3", "only one region"),
        ("Latency (US)\na,b,8\na,c,4\nb,c,2", "may or may not name the unit"),
        ("from,to,Latenz/us\na,b,8\na,c,4\nb,c,2", "may or may not name the unit"),
        ("hello", "neither a matrix"),
    ] {
        let error = read(text).expect_err(text);
        assert!(error.contains(why), "{text}: {error}");
    }
}

#[test]
fn any_damage_gives_round_trips_that_read_back_or_a_reason() {
    const SCRAPS: [&str; 16] = [",", ";", "\t", "|", "\n", "\"", " ", "-", ".", "0", "99", "ms", "(s)", "µ", "a", "#"];
    let mut prng = Prng::new(1);
    for round in 0..10_000 {
        let mut parts: Vec<String> = FORMS[round % FORMS.len()].chars().map(String::from).collect();
        for _ in 0..=prng.below(4) {
            let at = prng.below(parts.len() as u64) as usize;
            parts[at] = SCRAPS[prng.below(16) as usize].repeat(prng.below(3) as usize);
        }
        let text = parts.concat();
        if let Ok(regions) = Matrix::parse(&text).and_then(|matrix| matrix.pick(matrix.names(), Span::RoundTrip)) {
            assert_eq!(Regions::parse(&regions.to_string()), Ok(regions), "{text}");
        }
    }
}
