//! Reports in a real browser, Debian's `chromium` (`apt-get install chromium`): charts are drawn, controls work, and the
//! page loads nothing else.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorumbench_analysis::report::document::Chart;
use serde_json::{Value as Json, json};
use support::Ran;
use support::browser::Tab;
use support::desk::Desk;
use support::reported::{failover, fanouts, gossip, hostile_name, lines, make_hostile, reconciliation, report, sweep};

use crate::support;

mod tools;

/// A page in its own browser.
struct Page {
    tab: RefCell<Tab>,
    url: String,
}

impl Page {
    /// Writes a report into the first run's folder, as `run` does, and opens it.
    fn of(dirs: &[&Path]) -> Self {
        let file = dirs[0].join("report.html");
        report(dirs).write(&file).expect("it can be written");
        let file = file.canonicalize().expect("it is there");
        Self::open(&format!("file://{}", file.display()))
    }

    fn open(url: &str) -> Self {
        Self { tab: RefCell::new(Tab::open(url)), url: url.to_owned() }
    }

    /// Unfolds all sections, and leaves out the summary, so that the first chart is that of the first section.
    fn unfolded(self) -> Self {
        self.run(
            "{
                document.querySelectorAll('.folded:has(figure)').forEach((details) => (details.open = true));
                document.getElementById('summary')?.remove();
                const { charts } = quorumbench;
                quorumbench.charts = () => charts().filter(({ figure }) => !figure.startsWith('summary'));
                dispatchEvent(new Event('hashchange'));
            }",
        );
        self
    }

    fn call(&self, method: &str, params: &Json) -> Json {
        self.tab.borrow_mut().call(method, params)
    }

    fn press(&self, key: &str) {
        for kind in ["keyDown", "keyUp"] {
            self.call("Input.dispatchKeyEvent", &json!({"type": kind, "key": key, "code": key}));
        }
    }

    /// Evaluates an expression, and returns its value as JSON.
    fn ask(&self, expression: &str) -> Json {
        let text = self.run(&format!("JSON.stringify({expression})"));
        serde_json::from_str(text.as_str().unwrap_or("null")).expect("JSON")
    }

    fn run(&self, statements: &str) -> Json {
        self.call("Runtime.evaluate", &json!({"expression": statements, "awaitPromise": true}))["result"]["value"]
            .take()
    }

    /// Waits until an expression has the expected value.
    fn wait(&self, expression: &str, expected: &Json) {
        let late = Instant::now() + support::desk::PATIENCE;
        while self.ask(expression) != *expected {
            assert!(Instant::now() < late, "{expression} is {}, not {expected}", self.ask(expression));
            thread::sleep(Duration::from_millis(20));
        }
    }

    /// Checks that the page reported no errors and loaded no other files.
    fn is_quiet(&self) {
        assert_eq!(self.ask("document.readyState"), "complete");
        let mut requests = Vec::new();
        let tab = self.tab.borrow();
        for event in &tab.events {
            match event["method"].as_str().expect("an event") {
                "Log.entryAdded" | "Runtime.exceptionThrown" | "Runtime.consoleAPICalled" => panic!("{event}"),
                "Network.requestWillBeSent" => requests.push(event["params"]["request"]["url"].as_str()),
                _ => {}
            }
        }
        requests.dedup();
        assert_eq!(requests, [self.url.split('#').next()]);
    }

    /// Sets the size of the window, and waits until the page has it.
    fn resize(&self, [width, height]: [u32; 2]) {
        let metrics = json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.call("Emulation.setDeviceMetricsOverride", &metrics);
        self.wait("innerWidth", &json!(width));
    }

    /// Picks a value in a section's filter.
    fn choose(&self, section: &str, axis: &str, value: &str) {
        self.run(&format!(
            "{{
                const list = document.querySelector('#{section} select[name={axis}]');
                list.value = '{value}';
                list.dispatchEvent(new Event('change'));
            }}"
        ));
    }

    fn colour_scheme(&self, scheme: &str) {
        let feature = json!({"name": "prefers-color-scheme", "value": scheme});
        self.call("Emulation.setEmulatedMedia", &json!({"features": [feature]}));
    }

    /// Counts the pixels of a chart that satisfy the condition `are`, on a white background.
    fn pixels(&self, chart: usize, are: &str) -> u64 {
        // Reads a copy, because the page's own canvases are not set up for reading.
        let count = format!(
            "(() => {{
                const canvas = document.querySelectorAll('.chart canvas')[{chart}];
                const copy = document.createElement('canvas');
                [copy.width, copy.height] = [canvas.width, canvas.height];
                const context = copy.getContext('2d', {{ willReadFrequently: true }});
                context.fillStyle = '#fff';
                context.fillRect(0, 0, copy.width, copy.height);
                context.drawImage(canvas, 0, 0);
                const data = context.getImageData(0, 0, copy.width, copy.height).data;
                const are = (red, green, blue) => {are};
                let count = 0;
                for (let at = 0; at < data.length; at += 4) count += are(data[at], data[at + 1], data[at + 2]);
                return count;
            }})()"
        );
        self.ask(&count).as_u64().expect("a number")
    }

    /// Counts the pixels that are not grey.
    fn coloured(&self, chart: usize) -> u64 {
        self.pixels(chart, "Math.max(red, green, blue) - Math.min(red, green, blue) > 60")
    }

    /// Waits until the first chart contains exactly this colour, or no longer does.
    fn wait_for_colour(&self, [red, green, blue]: [u8; 3], there: bool) {
        let late = Instant::now() + support::desk::PATIENCE;
        let is_it = format!("red === {red} && green === {green} && blue === {blue}");
        while (self.pixels(0, &is_it) > 20) != there {
            assert!(Instant::now() < late, "{red} {green} {blue}: {}", self.pixels(0, &is_it));
            thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Sizes of windows, in pixels.
const LAPTOP: [u32; 2] = [1400, 900];
const PHONE: [u32; 2] = [390, 844];

const FITS_THE_WIDTH: &str = "document.documentElement.scrollWidth <= document.documentElement.clientWidth";

/// The first colour of the palette, for the light and the dark scheme.
const FIRST: [[u8; 3]; 2] = [[0x00, 0x72, 0xb2], [0x56, 0xb4, 0xe9]];

/// Returns the number of dots in each line of each chart.
fn planned(charts: &[&Chart]) -> Json {
    charts.iter().map(|chart| chart.series.iter().map(|series| series.dots.len()).collect::<Vec<_>>()).collect()
}

const DRAWN: &str = "quorumbench.charts().map((chart) => chart.series.map((series) => series.drawn))";

#[test]
fn every_kind_of_run_is_drawn_as_it_was_described() {
    let runs: [(Ran, &[&str]); 4] =
        [(sweep(), &["latency"]), (failover(), &[]), (gossip(), &["sweep", "rounds"]), (reconciliation(), &[])];
    for (ran, leading) in runs {
        let described = report(&[&ran.finished.dir]);
        let page = Page::of(&[&ran.finished.dir]).unfolded();
        let mut sections = described.document().sections.clone();
        sections.retain(|section| section.id != "summary");
        sections.sort_by_key(|section| !leading.contains(&section.id));
        let charts: Vec<&Chart> =
            sections.iter().flat_map(|section| &section.charts).flat_map(|figure| &figure.charts).collect();
        page.wait(DRAWN, &planned(&charts));
        let ids: Vec<&str> = sections.iter().map(|section| section.id).collect();
        assert_eq!(page.ask("[...document.querySelectorAll('section')].map((section) => section.id)"), json!(ids));
        for chart in 0..charts.len() {
            assert!(page.coloured(chart) > 50, "{}: chart {chart} is empty", page.url);
        }
        let rows: usize = sections.iter().flat_map(|section| &section.tables).map(|table| table.rows.len()).sum();
        assert_eq!(page.ask("document.querySelectorAll('main tbody tr').length"), json!(rows));
        page.is_quiet();
    }
}

/// Counts the panels and bar charts that a reader sees without unfolding anything.
const CHARTS: &str =
    "[...document.querySelectorAll('.chart, .bars, .stacks')].filter((it) => it.checkVisibility()).length";

#[test]
fn the_first_screen_has_the_question_the_decision_and_its_chart_and_the_page_at_most_ten() {
    for ran in [sweep(), failover(), fanouts(), reconciliation()] {
        let page = Page::of(&[&ran.finished.dir]);
        page.resize(LAPTOP);
        assert_eq!(page.ask("document.querySelector('h1').textContent"), report(&[&ran.finished.dir]).document().title);
        let bottom = |part: &str| page.ask(&format!("document.querySelector('{part}').getBoundingClientRect().bottom"));
        for part in [".decision", "#summary"] {
            assert!(bottom(part).as_f64().is_some_and(|it| it < f64::from(LAPTOP[1])), "{part}: {}", bottom(part));
        }
        assert!(page.ask(CHARTS).as_u64().is_some_and(|count| count <= 10), "{}", page.ask(CHARTS));
        let saved = report(&[&ran.finished.dir]).first_charts().into_iter().map(|(name, _)| name);
        let shown = page.ask(
            "[...document.querySelectorAll('.plot, .bars, .stacks')].filter((it) => it.checkVisibility())
                .map((it) => it.dataset.plot ?? it.id)",
        );
        assert_eq!(saved.collect::<BTreeSet<_>>(), serde_json::from_value(shown).expect("names"));
        let height = page.ask("document.documentElement.scrollHeight");
        assert!(height.as_u64().is_some_and(|height| height < u64::from(4 * LAPTOP[1])), "{height}");
        page.is_quiet();
    }
}

#[test]
fn the_verdicts_the_best_candidates_and_the_chart_are_on_the_first_screen_at_both_widths() {
    let desk = Desk::new(super::decisions::WINDOWS);
    assert_eq!(desk.run(&["run", "x.toml", "--quiet"]).code, Some(4));
    let page = Page::of(&[&desk.only_run("results")]);
    for size in [LAPTOP, PHONE] {
        page.resize(size);
        page.wait(FITS_THE_WIDTH, &json!(true));
        let rows = "[...document.querySelectorAll('.candidates tbody tr')].filter((row) => row.checkVisibility())";
        page.wait(&format!("{rows}.length"), &json!(if size == PHONE { 3 } else { 6 }));
        let verdicts = page.ask("[...document.querySelector('.verdicts li').children].map((it) => it.textContent)");
        assert_eq!(verdicts, json!(["write-p99 < 30.0 ms", "8 passed", "4 failed"]));
        assert_eq!(page.ask(&format!("{rows}.every((row) => row.lastChild.textContent === 'passed')")), true);
        let outside = page.ask(
            "[...document.querySelectorAll('.verdicts li, .candidates td, #summary .chart')].filter((it) => {
                const { right, bottom } = it.getBoundingClientRect();
                return right > innerWidth || bottom > innerHeight;
            }).map((it) => it.className || it.textContent)",
        );
        assert_eq!(outside, json!([]), "{size:?}");
        assert!(page.pixels(0, "red > 150 && green < 90 && blue < 90") > 50, "the SLO is a line");
    }
    page.run("document.querySelector('button.all').click()");
    assert_eq!(page.ask("document.querySelector('.candidates tbody').lastChild.checkVisibility()"), true);
}

#[test]
fn a_phone_never_scrolls_sideways() {
    for ran in [sweep(), failover(), fanouts(), reconciliation()] {
        let page = Page::of(&[&ran.finished.dir]);
        page.resize(PHONE);
        page.wait(FITS_THE_WIDTH, &json!(true));
        page.run("document.querySelectorAll('details').forEach((details) => (details.open = true))");
        page.wait("[...document.querySelectorAll('details')].every((each) => each.children.length > 1)", &json!(true));
        assert_eq!(page.ask(FITS_THE_WIDTH), true, "unfolded");
        page.is_quiet();
    }
}

const COVERAGE: &str =
    "[...document.querySelectorAll('#coverage figure:not([hidden]) figcaption')].map((title) => title.textContent)";

#[test]
fn filters_on_the_axes_choose_the_charts() {
    let ran = fanouts();
    let page = Page::of(&[&ran.finished.dir]).unfolded();
    assert_eq!(page.ask(COVERAGE), json!(["fanout=3, k=2"]));
    page.choose("coverage", "fanout", "1");
    page.wait(COVERAGE, &json!(["fanout=1, k=2"]));
    page.choose("coverage", "k", "*");
    page.wait(COVERAGE, &json!(["fanout=1, k=1", "fanout=1, k=2"]));
    page.wait("quorumbench.charts().every((chart) => chart.series.every((series) => series.drawn > 0))", &json!(true));
    let linked = Page::open(page.ask("location.href").as_str().expect("an address"));
    assert_eq!(linked.ask(COVERAGE), page.ask(COVERAGE));
    // Values that no chart has are ignored.
    page.run("location.hash = 'charts.fanout=99&charts.k=1&charts.nothing=1'");
    page.wait(COVERAGE, &json!(["fanout=3, k=1"]));
    page.is_quiet();
}

#[test]
fn filters_on_the_axes_choose_the_rows_of_a_long_table() {
    let ran = fanouts();
    let page = Page::of(&[&ran.finished.dir]);
    let rows = "document.querySelectorAll('.results > .table tbody tr:not([hidden])').length";
    assert_eq!(page.ask(rows), 30);
    for (axis, value, left) in [("nodes", "40", 6), ("k", "1", 3), ("nodes", "*", 15)] {
        page.choose("epidemics", axis, value);
        page.wait(rows, &json!(left));
    }
    assert_eq!(page.ask("location.hash"), "#rows.k=1");
    page.is_quiet();
}

#[test]
fn the_navigation_stays_in_view_and_unfolds_its_target() {
    let ran = fanouts();
    let page = Page::of(&[&ran.finished.dir]);
    let open = "['config', 'host', 'doctor'].map((id) => document.querySelector(`#${id} table`).checkVisibility())";
    assert_eq!(page.ask(open), json!([false, false, false]));
    page.run("document.querySelector('nav a[href$=config]').click()");
    page.wait(open, &json!([true, false, false]));
    assert_eq!(page.ask("[scrollY > 0, document.querySelector('nav').getBoundingClientRect().top]"), json!([true, 0]));
    page.is_quiet();
}

/// Opens the report of a sweep in the light scheme, and waits for its first section.
fn three_lines() -> (Ran, Page) {
    // ZAB's line would cover Raft's.
    let ran = support::run_spec(&support::spec(
        "cluster = { protocol = ['echo', 'raft', 'paxos'], transport = 'sim' }
        load = { arrival = 'poisson', rate = [100, 400] }
        run = { warmup = '100ms', duration = '4s', repetitions = 2 }",
    ));
    let page = Page::of(&[&ran.finished.dir]).unfolded();
    page.colour_scheme("light");
    page.wait("quorumbench.charts()[0].series.map((series) => series.drawn)", &json!([2, 2, 2]));
    (ran, page)
}

const FIRST_TWO: &str = "quorumbench.charts().slice(0, 2).map((chart) => chart.series.map((series) => series.drawn))";
const PRESSED: &str =
    "[...document.querySelectorAll('#latency-1 button[data-key]')].map((button) => button.ariaPressed)";

#[test]
fn hidden_lines_are_recorded_in_the_address() {
    let (_ran, page) = three_lines();
    page.wait_for_colour(FIRST[0], true);
    page.run("document.querySelectorAll('#latency-1 button[data-key]')[1].click()");
    page.wait(FIRST_TWO, &json!([[2, 0, 2], [2, 0, 2]]));
    assert_eq!(page.ask("location.hash"), json!("#off=latency-1.1"));
    assert_eq!(page.ask(PRESSED), json!(["true", "false", "true"]));
    page.wait_for_colour(FIRST[0], false);
    // Other charts still show all lines.
    assert_eq!(page.ask("quorumbench.charts()[2].series.every((series) => series.drawn > 0)"), json!(true));
    page.run("document.querySelectorAll('#latency-1 button[data-key]')[2].click()");
    page.wait("location.hash", &json!("#off=latency-1.1,latency-1.2"));
    page.wait(FIRST_TWO, &json!([[2, 0, 0], [2, 0, 0]]));
    page.run("document.querySelectorAll('#latency-1 button[data-key]')[1].click()");
    page.wait(FIRST_TWO, &json!([[2, 2, 0], [2, 2, 0]]));
    page.run("history.back()");
    page.wait(FIRST_TWO, &json!([[2, 0, 0], [2, 0, 0]]));
    page.run(
        "[...document.querySelectorAll('#latency-1 .every')].find((button) => button.textContent === 'all').click()",
    );
    page.wait("location.hash", &json!(""));
    page.wait(FIRST_TWO, &json!([[2, 2, 2], [2, 2, 2]]));
    page.is_quiet();
}

#[test]
fn the_address_restores_the_selection() {
    let ran = sweep();
    let file = ran.finished.dir.join("report.html");
    report(&[&ran.finished.dir]).write(&file).expect("it can be written");
    let file = file.canonicalize().expect("it is there");
    let page = Page::open(&format!("file://{}#at=matrix&off=latency-1.0,latency-1.2", file.display())).unfolded();
    page.wait(FIRST_TWO, &json!([[0, 2, 0], [0, 2, 0]]));
    assert_eq!(page.ask(PRESSED), json!(["false", "true", "false"]));
    page.wait("scrollY > 0", &json!(true));
    // Unknown charts and sections in the address are ignored.
    page.run("location.hash = 'at=nowhere&off=latency-1.99,nothing,%22%3E'");
    page.wait(FIRST_TWO, &json!([[2, 2, 2], [2, 2, 2]]));
    page.is_quiet();
}

#[test]
fn stacked_stages_fill_their_share_of_the_scale() {
    let (_ran, page) = three_lines();
    let shares = page.ask(
        "[...document.querySelectorAll('#stages-1 .track')].map((track) =>
            [...track.children].reduce((sum, stage) => sum + stage.getBoundingClientRect().width, 0) / track.clientWidth)",
    );
    let shares: Vec<f64> = serde_json::from_value(shares).expect("a share for each rate");
    assert!(shares.len() == 2 && (shares[0].max(shares[1]) - 1.0).abs() < 0.01, "{shares:?}");
    page.is_quiet();
}

#[test]
fn values_are_those_of_the_lines() {
    let (ran, page) = three_lines();
    let lines = lines(&ran.finished.dir);
    // The table of costs has a row for each protocol and rate, with the medians of two repetitions.
    let rows = page.ask(
        "[...document.querySelector('#costs tbody').rows].map((row) => [
            [...row.querySelectorAll('th')].map((name) => name.textContent),
            [...row.querySelectorAll('td')].map((cell) => Number(cell.dataset.value)),
        ])",
    );
    let rows = rows.as_array().expect("rows");
    assert_eq!(rows.len(), 6);
    for row in rows {
        let rate = row[0][1].as_str().and_then(|rate| rate.parse::<f64>().ok());
        let is_of = |line: &&Json| line["axes"]["protocol"] == row[0][0] && line["axes"]["rate"].as_f64() == rate;
        let of = |pointer: &str| -> f64 {
            let values: Vec<f64> =
                lines.iter().filter(is_of).filter_map(|line| line.pointer(pointer)?.as_f64()).collect();
            let [one, other] = values[..] else { panic!("two repetitions of {row}") };
            f64::midpoint(one, other)
        };
        for (column, pointer) in ["/completed_per_s", "/response_ns/p50", "/response_ns/p99"].iter().enumerate() {
            assert_eq!(row[1][column].as_f64(), Some(of(pointer)), "{row}: {pointer}");
        }
    }
    // The keyboard moves from dot to dot. The values shown are exactly the stored ones.
    page.run("document.querySelector('.chart').focus()");
    page.press("ArrowRight");
    page.wait("document.getElementById('hover').hidden", &json!(false));
    let shown = page.ask("document.getElementById('hover').innerText");
    let shown = shown.as_str().expect("text");
    assert!(shown.contains("echo (baseline)") && shown.contains("rate=100"), "{shown}");
    let document = report(&[&ran.finished.dir]).document().clone();
    let dot = &document.sections[2].charts[0].charts[0].series[0].dots[0];
    assert!(shown.contains(&dot.x.to_string()), "{shown}: {}", dot.x);
    page.press("Escape");
    page.wait("document.getElementById('hover').hidden", &json!(true));
    page.is_quiet();
}

#[test]
fn a_mouse_near_a_dot_shows_it() {
    let (_ran, page) = three_lines();
    // Moves the mouse to the last dot of the last line.
    page.run(
        "document.querySelector('.chart').scrollIntoView();
        const over = document.querySelector('.chart .u-over');
        const box = over.getBoundingClientRect();
        for (let at = 0; at < box.width; at += 5) {
            for (let down = 0; down < box.height; down += 5) {
                const place = { clientX: box.left + at, clientY: box.top + down, bubbles: true };
                if (document.getElementById('hover').hidden) over.dispatchEvent(new PointerEvent('pointermove', place));
            }
        }",
    );
    assert_eq!(page.ask("document.getElementById('hover').hidden"), json!(false));
    let shown = page.ask("document.getElementById('hover').innerText");
    assert!(shown.as_str().is_some_and(|text| text.contains("p50: ")), "{shown}");
    page.run("document.querySelector('.chart .u-over').dispatchEvent(new PointerEvent('pointerleave'))");
    assert_eq!(page.ask("document.getElementById('hover').hidden"), json!(true));
    page.is_quiet();
}

#[test]
fn hostile_names_are_shown_as_text() {
    let ran = sweep();
    make_hostile(&ran.finished.dir);
    let page = Page::of(&[&ran.finished.dir]);
    page.wait("quorumbench.charts()[1].series.map((series) => series.drawn)", &json!([2, 2, 2]));
    let name = json!(hostile_name());
    assert_eq!(page.ask("document.querySelectorAll('#latency-1 .name')[2].textContent"), name);
    assert_eq!(page.ask("quorumbench.charts()[1].series[2].name"), name);
    let title = page.ask("document.querySelector('h1').textContent");
    assert!(title.as_str().is_some_and(|text| text.contains(&hostile_name())), "{title}");
    assert_eq!(page.ask("[...document.querySelectorAll('#config td')].some((cell) => cell.textContent === document.querySelectorAll('#latency-1 .name')[2].textContent)"), json!(true));
    assert_eq!(page.ask("window.hacked === undefined"), json!(true));
    assert_eq!(page.ask("document.querySelectorAll('img, script').length"), json!(3), "its own scripts");
    // Even the longest name does not make the page wider than the window.
    assert_eq!(page.ask("document.documentElement.scrollWidth <= innerWidth"), json!(true));
    page.resize(PHONE);
    page.wait(FITS_THE_WIDTH, &json!(true));
    page.is_quiet();
}

#[test]
fn it_is_readable_in_the_dark_and_on_paper() {
    let (_ran, page) = three_lines();
    let background = "getComputedStyle(document.body).backgroundColor";
    page.colour_scheme("light");
    page.wait(background, &json!("rgb(255, 255, 255)"));
    page.colour_scheme("dark");
    page.wait(background, &json!("rgb(20, 24, 28)"));
    // Lines are redrawn in the colours of the dark scheme.
    page.wait_for_colour(FIRST[1], true);
    let pdf = page.call("Page.printToPDF", &json!({}));
    let pdf = BASE64_STANDARD.decode(pdf["data"].as_str().expect("it prints")).expect("Base64");
    assert!(pdf.starts_with(b"%PDF") && pdf.len() > 20_000, "{} bytes", pdf.len());
    // Printing does not change the page.
    page.wait("document.documentElement.dataset.print === undefined", &json!(true));
    page.wait_for_colour(FIRST[1], true);
    page.is_quiet();
}
