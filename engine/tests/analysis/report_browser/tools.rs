//! What a page opens at, and the tools of a chart: zoom, scales, and saving.

use std::fs;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;

use super::{FIRST, FITS_THE_WIDTH, LAPTOP, PHONE, Page};
use crate::support::reported::{fanouts, hostile_name, make_hostile, report, sizes, sweep};
use crate::support::{Ran, edit_points};

const P50: &str = "[data-plot=latency-1-1]";
const AXES: &str = "quorumbench.charts().slice(0, 4).map(({ x, y }) => [x, y])";
const ZOOMED: &str = "quorumbench.charts().slice(0, 3).map(({ x, y }) => [x.isZoomed, y.isZoomed])";

impl Page {
    fn click(&self, chart: &str, tool: &str) {
        let expression = format!("document.querySelector('{chart} button[name=\"{tool}\"]').click()");
        let answer = self.call("Runtime.evaluate", &json!({"expression": expression, "userGesture": true}));
        assert!(answer["exceptionDetails"].is_null(), "{answer}");
    }

    /// Drags the mouse over the first panel, between shares of its width and height.
    fn drag(&self, from: [f64; 2], to: [f64; 2]) {
        self.run("document.querySelector('.chart').scrollIntoView()");
        let area = self.ask("document.querySelector('.u-over').getBoundingClientRect()");
        let [left, top, width, height] = ["x", "y", "width", "height"].map(|key| area[key].as_f64().expect("pixels"));
        for (kind, [x, y]) in [("mousePressed", from), ("mouseMoved", to), ("mouseReleased", to)] {
            let event = json!({"type": kind, "x": left + x * width, "y": top + y * height, "button": "left"});
            self.call("Input.dispatchMouseEvent", &event);
        }
    }

    /// Presses the button that saves a file, and returns what the browser wrote.
    fn save(&self, file: &str) -> Vec<u8> {
        let (chart, format) = file.split_once('.').expect("an extension");
        let folder = tempfile::tempdir().expect("a temporary folder");
        self.call("Page.setDownloadBehavior", &json!({"behavior": "allow", "downloadPath": folder.path()}));
        self.click(&format!(":is([data-plot={chart}], #{chart})"), &format.to_uppercase());
        self.tab.borrow_mut().wait_for_download();
        fs::read(folder.path().join(file)).expect(file)
    }

    fn save_svg(&self, chart: &str) -> String {
        String::from_utf8(self.save(&format!("{chart}.svg"))).expect("UTF-8")
    }

    fn save_csv(&self, chart: &str) -> Vec<csv::StringRecord> {
        let bytes = self.save(&format!("{chart}.csv"));
        let rows = csv::ReaderBuilder::new().has_headers(false).from_reader(&bytes[..]).into_records();
        rows.collect::<Result<_, _>>().expect("rows of one length")
    }

    fn number(&self, expression: &str) -> f64 {
        self.ask(expression).as_f64().expect(expression)
    }
}

fn two_sizes() -> (Ran, Page) {
    let ran = sizes();
    let page = Page::of(&[&ran.finished.dir]).unfolded();
    page.resize(LAPTOP);
    (ran, page)
}

/// Returns the texts of an image, and the kinds and colours of its shapes.
fn content(svg: &str) -> Vec<String> {
    let read = roxmltree::Document::parse(svg).expect("XML");
    let described = read.descendants().filter(roxmltree::Node::is_element).map(|node| {
        let look = ["class", "fill", "stroke", "stroke-dasharray"].map(|name| node.attribute(name).unwrap_or("none"));
        format!("{} {look:?}", node.text().unwrap_or_default().trim())
    });
    described.collect()
}

#[test]
fn curves_come_first_with_sizes_side_by_side_or_stacked_on_a_phone() {
    let (ran, page) = two_sizes();
    let first = page.ask("[...document.querySelectorAll('section')].slice(0, 2).map(({ id }) => id)");
    assert_eq!(first, json!(["latency", "capacity"]));
    assert_eq!(Page::of(&[&ran.finished.dir]).ask("document.querySelector('#answer .bars').checkVisibility()"), false);
    let rows = format!("new Set([...document.querySelectorAll('{P50} .chart')].map((chart) => chart.offsetTop)).size");
    assert_eq!(page.ask(&rows), 1);
    page.resize(PHONE);
    page.wait(&rows, &json!(2));
    page.wait("[...document.querySelectorAll('.chart')].every((it) => it.scrollWidth <= it.clientWidth)", &json!(true));
    assert_eq!(page.ask(FITS_THE_WIDTH), true);
    page.is_quiet();
}

#[test]
fn percentiles_open_at_the_highest_rate_that_all_hold() {
    let (_ran, page) = two_sizes();
    let shown = "document.querySelector('#percentiles figure:not([hidden]) figcaption').textContent";
    assert_eq!(page.ask(shown), "Open loop, rate=100");
    page.choose("percentiles", "rate", "2000");
    page.wait(shown, &json!("Open loop, rate=2,000"));
    page.is_quiet();
}

#[test]
fn a_sweep_opens_over_the_questions_axis_and_offers_the_others() {
    let ran = fanouts();
    let page = Page::of(&[&ran.finished.dir]).unfolded();
    let along = "quorumbench.charts().filter(({ figure }) => figure.startsWith('sweep')).map(({ x }) => x.label)";
    assert_eq!(page.ask(along), json!(["fanout", "fanout"]));
    for axis in ["nodes", "k", "fanout"] {
        page.choose("sweep", "x-axis", axis);
        page.wait(along, &json!([axis, axis]));
    }
    page.is_quiet();
}

#[test]
fn a_drag_zooms_all_panels_of_a_plot_until_it_is_reset() {
    let (_ran, page) = two_sizes();
    page.run("location.hash = 'views.latency-1-1.x-scale=linear'");
    page.wait("quorumbench.charts()[0].x.log", &json!(false));
    let whole = page.number("quorumbench.charts()[0].x.max");
    page.drag([0.75, 0.5], [0.25, 0.5]);
    page.wait(ZOOMED, &json!([[true, false], [true, false], [false, false]]));
    for (end, share) in [("min", 0.25), ("max", 0.75)] {
        assert!((page.number(&format!("quorumbench.charts()[1].x.{end}")) / whole - share).abs() < 0.005, "{end}");
    }
    assert!(page.number("quorumbench.charts()[0].series[0].drawn") < 3.0);
    page.drag([0.1, 0.1], [0.9, 0.9]);
    page.wait(ZOOMED, &json!([[true, true], [true, true], [false, false]]));
    let linked = Page::open(page.ask("location.href").as_str().expect("an address")).unfolded();
    assert_eq!(linked.ask(AXES), page.ask(AXES));
    page.click(P50, "reset");
    page.wait("quorumbench.charts()[0].series[0].drawn", &json!(5));
    assert_eq!(page.ask("location.hash"), "");
    page.is_quiet();
}

#[test]
fn keys_zoom_and_reset_and_a_bad_range_is_ignored() {
    let (_ran, page) = two_sizes();
    let before = page.ask(AXES);
    page.run("document.querySelector('.chart').focus()");
    for range in [None, Some("9,1"), Some("a,b"), Some("-5,Infinity"), Some("0,1e-320")] {
        page.press("+");
        page.wait(ZOOMED, &json!([[true, true], [true, true], [false, false]]));
        match range {
            None => page.press("0"),
            Some(range) => _ = page.run(&format!("location.hash = 'views.latency-1-1.y={range}'")),
        }
        page.wait(AXES, &before);
    }
    page.is_quiet();
}

#[test]
fn an_axis_switches_its_scale_and_extends_to_all_values() {
    let (ran, page) = two_sizes();
    let before = page.ask(AXES);
    page.click(P50, "log y");
    let scales = "quorumbench.charts().slice(0, 3).map(({ y }) => [y.log, y.min > 0])";
    page.wait(scales, &json!([[false, false], [false, false], [true, true]]));
    assert!(page.save_svg("latency-1-1").contains(">latency, p50<"));
    page.click(P50, "log y");
    page.wait(AXES, &before);
    page.click("#capacity", "log y");
    page.wait("[quorumbench.charts()[4].y.log, quorumbench.charts()[4].y.ticks.length > 2]", &json!([true, true]));
    let highest = report(&[&ran.finished.dir]).document().sections[2].charts[0].charts[1].series[0].dots[4].y;
    page.click(P50, "whole range");
    page.wait(&format!("quorumbench.charts()[0].y.max > {highest}"), &json!(true));
    page.is_quiet();
}

#[test]
fn a_saved_svg_has_what_the_program_draws_even_in_the_dark() {
    let (ran, page) = two_sizes();
    page.colour_scheme("dark");
    page.wait_for_colour(FIRST[1], true);
    let charts = report(&[&ran.finished.dir]).charts();
    for name in ["latency-1-1", "capacity-1", "percentiles-3", "answer-1"] {
        let (_, drawn) = charts.iter().find(|(own, _)| own == name).expect(name);
        assert_eq!(content(&page.save_svg(name)), content(drawn), "{name}");
    }
    page.is_quiet();
}

#[test]
fn a_saved_png_has_the_lines_on_white_at_three_times_the_size() {
    let (_ran, page) = two_sizes();
    page.colour_scheme("dark");
    page.wait_for_colour(FIRST[1], true);
    let png = page.save("latency-1-1.png");
    assert!(png.starts_with(b"\x89PNG"));
    let seen = page.run(&format!(
        "createImageBitmap(new Blob([Uint8Array.from(atob('{}'), (letter) => letter.charCodeAt())])).then((image) => {{
            const context = new OffscreenCanvas(image.width, image.height).getContext('2d');
            context.drawImage(image, 0, 0);
            const pixels = new Uint32Array(context.getImageData(0, 0, image.width, image.height).data.buffer);
            return [image.width / 3, pixels[0].toString(16), pixels.filter((it) => it === 0xffb27200).length > 500].join();
        }})",
        BASE64_STANDARD.encode(png)
    ));
    assert_eq!(seen, "652,ffffffff,true");
    page.is_quiet();
}

#[test]
fn a_saved_csv_has_the_exact_values_of_the_visible_lines() {
    let (ran, page) = two_sizes();
    page.run("location.hash = 'off=latency-1.1'");
    page.wait("quorumbench.charts()[0].series[1].drawn", &json!(0));
    let rows = page.save_csv("latency-1-1");
    assert_eq!([&rows[0][4], &rows[0][5]], ["commands/s completed (1/s)", "latency, p50 (ns)"]);
    let document = report(&[&ran.finished.dir]).document().clone();
    let dots = document.sections[2].charts[0].charts[..2].iter().flat_map(|chart| &chart.series[0].dots);
    let saved: Vec<[f64; 2]> =
        rows[1..].iter().map(|row| [4, 5].map(|at| row[at].parse().expect("a number"))).collect();
    assert_eq!(saved, dots.map(|dot| [dot.x, dot.y]).collect::<Vec<_>>());
    assert_eq!([&rows[10][1], &rows[10][2], &rows[10][3]], ["replicas=9", "raft", "rate=2000"]);
    assert!(rows[10][10].starts_with("overloaded:"));
    assert_eq!(page.save_csv("answer-1")[1][2].parse(), Ok(document.sections[0].bars[0].groups[0].bars[0].value));
    page.is_quiet();
}

#[test]
fn names_stay_text_in_saved_files() {
    const FORMULA: &str = "=1+1,\"a\"\n\u{1}";
    let ran = sweep();
    make_hostile(&ran.finished.dir);
    edit_points(&ran.finished.dir, |_, line| {
        if line["axes"]["protocol"] == "raft" {
            line["axes"]["protocol"] = FORMULA.into();
        }
    });
    let page = Page::of(&[&ran.finished.dir]).unfolded();
    for chart in ["latency-1-1", "percentiles-1", "answer-1"] {
        let rows = page.save_csv(chart);
        for name in [format!("'{FORMULA}"), hostile_name()] {
            assert!(rows.iter().flatten().any(|field| field.starts_with(&name)), "{chart}");
        }
        assert!(!rows.iter().flatten().any(|field| field.starts_with('=')), "{chart}");
        let svg = page.save_svg(chart);
        assert!(content(&svg).iter().any(|text| text.starts_with("</script><script>")), "{chart}");
        assert!(!svg.contains("<script") && !svg.contains("<img"), "{chart}");
    }
    page.is_quiet();
}
