//! Every editor of this build under concurrent edits, and the reading of traces.

use std::io::Write as _;
use std::path::Path;
use std::time::Instant;

use flate2::Compression;
use flate2::write::GzEncoder;
use quorumbench_protocols::Prng;
use quorumbench_protocols::crdt::{Editor, Rga};

use super::editors::{Adapter, EditorName};
use super::edits::{Edit, PlainText};
use super::trace;

fn editors() -> impl Iterator<Item = (EditorName, Adapter)> {
    EditorName::ALL.iter().filter_map(|&name| Some((name, name.adapter()?)))
}

/// Lets three authors edit the same places, and merge shuffled and doubled updates. Returns what went wrong.
fn edit_together(new: impl Fn(u32, &str) -> Box<dyn Editor>, seed: u64) -> Result<(), &'static str> {
    let mut prng = Prng::new(seed);
    let mut authors: Vec<_> = (0..3).map(|author| new(author, "###")).collect();
    let mut unmerged = vec![Vec::new(); 3];
    for _ in 0..60 {
        let at = prng.below(3) as usize;
        let mut text = PlainText::default();
        text.splice(&Edit(0, 0, authors[at].text()));
        let position = prng.below(text.len().min(6) as u64 + 1) as usize;
        let deleted = (prng.below(3) as usize).min(text.len() - position) * usize::from(prng.below(2) == 0);
        let inserted = ["", "a", "é", "xyz"][usize::from(deleted == 0).max(prng.below(4) as usize)];
        let update = authors[at].splice(position, deleted, inserted);
        text.splice(&Edit(position, deleted, inserted.into()));
        if trace::first_difference(text.characters(), &authors[at].text()).is_some() {
            return Err("a local edit is misplaced");
        }
        for other in (0..3).filter(|&other| other != at) {
            unmerged[other].extend(vec![update.clone(); 1 + usize::from(prng.below(4) == 0)]);
        }
        let to = prng.below(3) as usize;
        prng.shuffle(&mut unmerged[to]);
        let kept = prng.below(unmerged[to].len() as u64 + 1) as usize;
        authors[to].merge(unmerged[to].split_off(kept)).expect("valid updates");
    }
    authors.iter_mut().zip(unmerged).for_each(|(author, rest)| author.merge(rest).expect("valid updates"));
    let text = authors[0].text();
    authors
        .iter_mut()
        .all(|author| !author.is_waiting() && author.text() == text)
        .then_some(())
        .ok_or("the texts differ")
}

#[test]
fn authors_who_edit_the_same_places_end_with_the_same_text() {
    for (name, adapter) in editors() {
        (0..50).for_each(|seed| assert_eq!(edit_together(adapter.new, seed), Ok(()), "{name}, seed {seed}"));
    }
}

#[cfg(feature = "mutants")]
#[test]
fn every_planted_bug_is_found() {
    use quorumbench_protocols::mutant::{Mutant, Switch};

    for &mutant in Mutant::ALL.iter().filter(|mutant| mutant.protocol() == EditorName::Rga.name()) {
        let new = |author, template: &str| Box::new(Rga::new(author, template).with_mutant(Switch::on(mutant))) as _;
        let found = (0..50).find_map(|seed| edit_together(new, seed).err());
        assert!(found.is_some_and(|found| mutant.breaks().contains(&found)), "{}: {found:?}", mutant.name());
    }
}

/// If two authors each type a word at the same position, all editors keep both words intact. If they type backwards,
/// two editors interleave the letters (Weidner & Kleppmann, *The Art of the Fugue*, 2023).
#[test]
fn words_that_are_typed_backward_interleave_only_in_rga_and_automerge() {
    for (name, adapter) in editors() {
        for is_forward in [true, false] {
            let [mut one, mut other] = [0, 1].map(|author| (adapter.new)(author, "##"));
            let typed = |editor: &mut Box<dyn Editor>, word: &str| -> Vec<Vec<u8>> {
                let place = |index: usize| if is_forward { (1 + index, index) } else { (1, 2 - index) };
                (0..3).map(place).map(|(position, letter)| editor.splice(position, 0, &word[letter..=letter])).collect()
            };
            typed(&mut one, "abc");
            one.merge(typed(&mut other, "XYZ")).expect("valid updates");
            let is_whole = is_forward || matches!(name, EditorName::Yrs | EditorName::Loro);
            assert_eq!(one.text().contains("abc") && one.text().contains("XYZ"), is_whole, "{name}: {}", one.text());
        }
    }
}

#[test]
fn damaged_updates_of_rga_are_refused_or_harmless() {
    let mut prng = Prng::new(1);
    let [mut one, mut other] = [0, 1].map(|author| Rga::new(author, "##"));
    let mut refused = 0;
    for _ in 0..2000 {
        one.splice(1, 0, "ab");
        let mut update = one.splice(1, 1, "é");
        let at = prng.below(update.len() as u64) as usize;
        update[at] = prng.next_u64() as u8 >> prng.below(8);
        refused += u32::from(other.merge(vec![update]).is_err());
    }
    assert!((1..2000).contains(&refused) && other.text().chars().count() < 4000);
}

const TRACE: &str =
    r#"{"startContent":"","endContent":"hé!","txns":[{"patches":[[0,0,"héllo"]]},{"patches":[[2,3,"!"]]}]}"#;

fn gzipped(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(text.as_bytes()).and_then(|()| encoder.finish()).expect("memory")
}

#[test]
fn a_trace_is_the_same_gzipped_or_with_a_byte_order_mark() {
    let edits = Ok(vec![Edit(0, 0, "héllo".into()), Edit(2, 3, "!".into())]);
    for bytes in [TRACE.into(), gzipped(TRACE), format!("\u{feff}{TRACE}\r\n").into_bytes()] {
        assert_eq!(trace::parse(&bytes), edits);
    }
}

#[test]
fn a_damaged_trace_is_refused_with_its_cause() {
    for (bytes, cause) in [
        (gzipped(TRACE)[..40].to_vec(), "gzip is damaged"),
        (TRACE[..50].into(), "it is not a trace"),
        (TRACE.encode_utf16().flat_map(u16::to_le_bytes).collect(), "not text in UTF-8"),
        (TRACE.replace("[2,3", "[2,4").into(), "edit 2 deletes 4 at position 2 of a text of 5 characters"),
        (TRACE.replace("hé!", "hé?").into(), "differ from character 2 on"),
        (TRACE.replace("llo", "l\u{1f600}o").into(), "U+1F600"),
        (br#"{"endContent":"","txns":[]}"#.into(), "no edits"),
        (br#"{"numAgents":2,"endContent":"a","txns":[{"patches":[[0,0,"a","time"]]}]}"#.into(), "concurrent"),
    ] {
        let error = trace::parse(&bytes).expect_err(cause);
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn no_changed_byte_makes_the_reader_of_traces_panic() {
    let mut prng = Prng::new(1);
    for whole in [TRACE.into(), gzipped(TRACE)] {
        let is_refused = |_: &u32| {
            let mut bytes: Vec<u8> = whole.clone();
            bytes[prng.below(whole.len() as u64) as usize] = prng.next_u64() as u8;
            trace::parse(&bytes).is_err()
        };
        assert!((0..2000).filter(is_refused).count() > 1000);
    }
}

/// Prints each editor's time to type a trace, with an update encoded for every edit, and that update's mean size.
#[test]
#[ignore = "long"]
fn every_editor_replays_the_public_traces_to_their_final_text() {
    let Some(folder) = quorumbench_testing::or_skip("traces", std::env::var("QUORUMBENCH_TRACES")) else { return };
    for file in ["sveltecomponent", "json-crdt-blog-post", "seph-blog1"] {
        let edits = trace::load(&Path::new(&folder).join(format!("{file}.json.gz"))).expect(file);
        let mut expected = PlainText::default();
        edits.iter().for_each(|edit| _ = expected.splice(edit));
        for (name, adapter) in editors() {
            let [mut one, mut other] = [0, 1].map(|author| (adapter.new)(author, "##"));
            let began = Instant::now();
            let updates: Vec<_> =
                edits.iter().map(|Edit(at, deleted, inserted)| one.splice(1 + at, *deleted, inserted)).collect();
            let bytes = updates.iter().map(Vec::len).sum::<usize>() as f64 / edits.len() as f64;
            println!("{file} {name}: {:.0?}, {bytes:.1} bytes an edit", began.elapsed());
            other.merge(updates).expect("valid updates");
            let whole = format!("#{}#", expected.characters().collect::<String>());
            assert!(one.text() == whole && other.text() == whole, "{file} {name}");
        }
    }
}
