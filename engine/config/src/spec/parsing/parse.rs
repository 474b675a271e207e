//! Parsing of TOML and overrides into settings, checked against the table of keys.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::sorting::{InsertAll, SharedSort};
use crate::spec::checks::conflict::Conflict;
use crate::spec::checks::ignored::Ignored;
use crate::spec::keys::key::{Draft, Key, MAX_POINTS};
use crate::spec::keys::value::Value;
use crate::spec::keys::{self, point_keys};
use crate::spec::parsing::document::{Document, read_document};
use crate::spec::parsing::error::{Complaint, Mistakes, Source, SpecError};
use crate::spec::parsing::logins;
use crate::spec::parsing::question::Question;
use crate::spec::parsing::tables::{self, Written};
use crate::spec::parsing::ycsb::YcsbWorkload;
use crate::spec::settings::names::CounterName;
use crate::spec::settings::point::Point;
use crate::spec::{
    Spec, derived::auto_rate, derived::cores, derived::disks, derived::links, derived::load, derived::placing,
    derived::room, derived::run_length, derived::systems, derived::threads, derived::window, derived::workloads,
    faults, parsing::environment, parsing::expand, parsing::files, parsing::overrides, parsing::tune,
};

/// Valid values of a key, with the place of each.
#[derive(Debug)]
struct Given<'a> {
    source: &'a Source<'a>,
    at: Range<usize>,
    list: bool,
    values: Vec<Value>,
    places: Vec<Range<usize>>,
}

/// Parses a config and its overrides. In a resolved one, overrides are already merged into the document.
pub(in crate::spec) fn read(
    document: &Source<'_>,
    overrides: &[Source<'_>],
    is_resolved: bool,
) -> Result<Spec, SpecError> {
    let mut given: Vec<Option<Given<'_>>> = point_keys().iter().map(|_| None).collect();
    let mut mistakes = Mistakes::default();
    let mut read = read_document(document, None, &mut mistakes)?;
    let (overridden, assumed) = read_overrides(&read.written, overrides);
    if !mistakes.is_empty() {
        // The other settings tell which keys to suggest.
        mistakes = Mistakes::default();
        read = read_document(document, Some(&assumed), &mut mistakes)?;
    }
    let Document { written, lists: [links, disks, mut faults] } = read;
    let has_all_faults = mistakes.is_empty() || !faults.is_empty();
    faults::assume_targets(&mut faults);
    let mut tuned = Vec::new();
    let mut question = Question::default();
    let replaced: Vec<&Key> = overridden.iter().flatten().map(|written| written.key).collect();
    let is_replaced = |written: &Written<'_>| {
        std::ptr::eq(written.source, document) && replaced.iter().any(|&key| std::ptr::eq(key, written.key))
    };
    for written in written.into_iter().map(Ok).chain(overridden) {
        mistakes.keep(|| {
            let written = written?;
            if !is_resolved {
                check_login(&written)?;
            }
            match written {
                written if std::ptr::eq(written.key, &raw const keys::TUNE) => tuned = tune::read(written)?,
                written if written.key.section == keys::METRICS.section => question.read(written)?,
                written if written.key.section == faults::LIST.name && !has_all_faults => {}
                written if written.key.section == faults::LIST.name => faults::set(&mut faults, &written)?,
                written if is_replaced(&written) => {}
                written => {
                    let place = keys::position(written.key);
                    given[place] = Some(check(written)?);
                }
            }
            Ok(())
        });
    }
    let (Settings { values: mut settings, notes, mut ignored }, mut drafts) = loop {
        if mistakes.hide_settings(&keys::YCSB.full()) {
            return Err(mistakes.into_error(&document.file));
        }
        let checked = settings(&given, &question, document, is_resolved).and_then(|settings| {
            let drafts = validate(&settings.values, &given, [&links, &disks, &faults], document, is_resolved)?;
            Ok((settings, drafts))
        });
        let error = match checked {
            Ok(checked) if mistakes.is_empty() => break checked,
            Ok(_) => return Err(mistakes.into_error(&document.file)),
            Err(error) => error,
        };
        // With the key at its default, the next mistake shows.
        let place = point_keys().iter().position(|key| Some(key.full()) == error.key);
        if !mistakes.keep_if_new(error) || place.and_then(|place| given[place].take()).is_none() {
            return Err(mistakes.into_error(&document.file));
        }
    };
    let faults = faults.into_iter().map(|fault| fault.row).collect();
    let lists = point_keys().iter().zip(&given).filter(|(_, given)| given.as_ref().is_some_and(|given| given.list));
    let lists = lists.map(|(key, _)| key.coordinate).collect();
    // Overrides may have left no point with links; the tables are dropped then.
    let has_links = drafts.iter().any(|draft| !draft.point.network.links.is_empty());
    let has_disks = drafts.iter().any(|draft| !draft.point.disks.is_empty());
    let mut rows = |tables: Vec<tables::Given<'_>>, is_used: bool, list, usual| {
        if !is_used && !tables.is_empty() {
            ignored.push(Ignored::tables(list, usual, &settings));
            return Vec::new();
        }
        tables.into_iter().map(|table| table.row).collect()
    };
    let links = rows(links, has_links, &links::LIST, &keys::DELAY);
    let disks = rows(disks, has_disks, &disks::LIST, &keys::SYNC);
    let is_given = |key: &Key| given[keys::position(key)].is_some();
    run_length::assume_repetitions(&mut settings, &mut drafts, !question.slo.is_empty(), is_given);
    let Draft { name, run: asked, .. } = drafts[0].clone();
    let points: Vec<Point> = drafts.into_iter().map(|draft| draft.point).collect();
    let run = run_length::first_run(asked, &points, &question.metrics, &settings);
    Ok(Spec { name, run, points, chosen: None, faults, links, disks, tuned, question, settings, lists, notes, ignored })
}

/// The values of all keys, and what was made of them while they were read.
struct Settings {
    values: Vec<Vec<Value>>,
    notes: Vec<String>,
    ignored: Vec<Ignored>,
}

/// Returns the values of all keys: those that are given, those that follow from them, and defaults.
fn settings(
    given: &[Option<Given<'_>>],
    question: &Question,
    document: &Source<'_>,
    is_resolved: bool,
) -> Result<Settings, SpecError> {
    let settings = point_keys().iter().zip(given).map(|(key, given)| match given {
        Some(given) => Ok(given.values.clone()),
        None => key.default_value().map(|value| vec![value]).ok_or_else(|| missing(key, document)),
    });
    let mut settings = settings.collect::<Result<Vec<_>, _>>()?;
    environment::assume(&mut settings, |key| given[keys::position(key)].is_some())
        .map_err(|conflict| conflicting(conflict, None, given, document))?;
    for key in systems::assume(&mut settings, |key| given[keys::position(key)].is_some()) {
        expand::reset_if_idle(key, &mut settings);
    }
    let given_as = |key: &Key| given[keys::position(key)].as_ref();
    let is_overridden = |key: &Key| given_as(key).is_some_and(|given| !std::ptr::eq(given.source, document));
    let mut notes = workloads::assume(&mut settings, |key| given_as(key).is_some(), is_overridden)
        .map_err(|conflict| conflicting(conflict, None, given, document))?;
    notes.extend(workloads::pass_over_modes(&mut settings, is_overridden));
    notes.extend(given_as(&keys::YCSB).filter(|_| !is_resolved).and_then(hidden_file));
    let counter = keys::position(&keys::INSTRUCTIONS);
    if given[counter].is_none() && question.metrics.iter().any(|metric| metric.is_counted()) {
        settings[counter] = vec![Value::Choice(CounterName::Auto.name())];
        expand::reset_if_idle(&keys::INSTRUCTIONS, &mut settings);
    }
    notes.extend(placing::read_tables(&mut settings, is_resolved).map_err(|(index, complaint)| {
        let given = given_as(&keys::ROUND_TRIPS).expect("the default is no table");
        given.source.error_of(&keys::ROUND_TRIPS, &given.places[index], complaint)
    })?);
    cores::assume_groups(&mut settings, |key| given_as(key).is_some());
    placing::assume_clients(&mut settings, |key| given_as(key).is_some());
    let mut ignored = Vec::from_iter(Ignored::logs(&mut settings, &is_overridden));
    if is_resolved {
        reset_idle(&mut settings);
    }
    ignored.extend(Ignored::at_all_points(&settings, &|key| given_as(key).is_some()));
    Ok(Settings { values: settings, notes, ignored })
}

/// Returns a note if the name of a built-in workload is also that of a file.
fn hidden_file(Given { source, places, .. }: &Given<'_>) -> Option<String> {
    let names = places.iter().map(|at| YcsbWorkload::split(source.text[at.clone()].trim_matches(['"', '\''])).0);
    let mut names = names.filter(|name| YcsbWorkload::built_in(name).is_some());
    let name = names.find(|name| files::named(name, source).is_some())?;
    Some(format!("\"{name}\" is the built-in workload; write \"./{name}\" for the file of that name"))
}

/// Refuses a login in a value without quoting it, even if the value is replaced or has no effect: results store the command line.
fn check_login(written: &Written<'_>) -> Result<(), SpecError> {
    let Written { key, source, at, items, .. } = written;
    if !key.is_own || !logins::may_hold_login(&[key.name]) {
        return Ok(());
    }
    for (item, _) in items {
        let unfit = |_| source.error_of(key, at, Complaint::new(format!("must be {}", key.expects())));
        let value = Value::read(item, key).map_err(unfit)?;
        if let Err(flaw) = logins::check(key.name, &value.to_string()) {
            let help = "write only addresses in `endpoints` and a name in `user`, and put a password into the variable \
                        QUORUMBENCH_PASSWORD; or put a database's connection string into QUORUMBENCH_URL, and write `env`";
            return Err(source.error_of(key, at, Complaint::new(flaw).help(help)));
        }
    }
    Ok(())
}

/// Parses the overrides. Those with a name that several keys or none have come last, when it is known which keys have an effect. Also
/// returns the settings as far as they are valid.
fn read_overrides<'a>(
    written: &[Written<'_>],
    sources: &'a [Source<'a>],
) -> (Vec<Result<Written<'a>, SpecError>>, Vec<Vec<Value>>) {
    let mut settings: Vec<Vec<Value>> =
        point_keys().iter().map(|key| key.default_value().into_iter().collect()).collect();
    written.iter().for_each(|written| note(written, &mut settings));
    let mut sources: Vec<_> = sources.iter().enumerate().collect();
    sources.shared_sort_by_cached_key(|(_, source)| overrides::depends_on_others(source));
    let read = |(index, source)| {
        let read = overrides::read(source, &settings);
        read.iter().for_each(|written| note(written, &mut settings));
        (index, read)
    };
    let read = sources.into_iter().map(read).collect::<BTreeMap<_, _>>().into_values().insert_all();
    (read, settings)
}

/// Puts the values of a point's key into the settings, if they are valid.
fn note(written: &Written<'_>, settings: &mut [Vec<Value>]) {
    let place = point_keys().iter().position(|key| std::ptr::eq(*key, written.key));
    if let Some((place, values)) = place.zip(written.check_length().and_then(|()| written.values()).ok()) {
        settings[place] = values;
    }
}

/// Resets keys without effect to their defaults, because an override had disabled them.
fn reset_idle(settings: &mut [Vec<Value>]) {
    while let Some(Conflict { keys: [key, _], .. }) = expand::idle(settings, |_| false) {
        settings[keys::position(key)] = key.default_value().into_iter().collect();
    }
}

fn missing(key: &Key, document: &Source<'_>) -> SpecError {
    let complaint = Complaint::new(format!("{key} is missing"));
    let complaint = complaint.help(format!("a config starts with one, such as `{} = \"my-experiment\"`", key.name));
    document.error(&(0..0), Some(key.full()), complaint)
}

/// Validates the values of one key, none of which may occur twice.
fn check(written: Written<'_>) -> Result<Given<'_>, SpecError> {
    written.check_length()?;
    let values = written.values().map_err(|error| with_help_on_clients(error, &written))?;
    let Written { source, at, list, items, .. } = written;
    let is_one_value = values.len() < items.len();
    let places = if is_one_value { vec![at.clone()] } else { items.into_iter().map(|(_, at)| at).collect() };
    let list = list && !is_one_value;
    Ok(Given { source, at, list, values, places })
}

/// Says how to get many users, if a config asks for more clients than there can be.
fn with_help_on_clients(mut error: SpecError, written: &Written<'_>) -> SpecError {
    if std::ptr::eq(written.key, &raw const keys::CLIENTS) && written.items.iter().all(|(item, _)| item.is_integer()) {
        error.help.get_or_insert_with(|| {
            format!(
                "a client is a load generator for many users; for 100 users, set {} = \"closed\" and {} = 100",
                keys::ARRIVAL.full(),
                keys::OUTSTANDING.full()
            )
        });
    }
    error
}

/// Expands the settings, and checks the rules that involve several keys.
fn validate(
    settings: &[Vec<Value>],
    given: &[Option<Given<'_>>],
    [links, disks, faults]: [&[tables::Given<'_>]; 3],
    document: &Source<'_>,
    is_resolved: bool,
) -> Result<Vec<Draft>, SpecError> {
    let mut drafts = expand::expand(settings).ok_or_else(|| too_many(settings, given))?;
    links::lay(links, &mut drafts);
    let is_overridden = |key: &Key| {
        let given = given[keys::position(key)].as_ref();
        is_resolved || given.is_some_and(|given| !std::ptr::eq(given.source, document))
    };
    let unfit = systems::conflict(settings).or_else(|| expand::idle(settings, is_overridden));
    if let Some(conflict) = unfit
        .or_else(|| expand::shared(settings, &drafts))
        .or_else(|| expand::uneven_links(settings, &drafts, is_overridden).filter(|_| !is_resolved))
    {
        return Err(conflicting(conflict, None, given, document));
    }
    for draft in &drafts {
        if let Some(conflict) = expand::conflict(&draft.point) {
            return Err(conflicting(conflict, Some(&draft.point), given, document));
        }
    }
    disks::lay(disks, &mut drafts, is_overridden)?;
    let mut drafts = faults::lay(faults, drafts)?;
    for draft in &drafts {
        if let Some(conflict) = threads::conflict(&draft.point) {
            return Err(conflicting(conflict, Some(&draft.point), given, document));
        }
    }
    links::check(links, &drafts, is_overridden)?;
    let is_set = |key: &Key| key.default_value().is_none_or(|default| settings[keys::position(key)] != [default]);
    let idle = links::idle(&drafts, is_set).or_else(|| load::idle(&drafts.iter().map(|draft| &draft.point)));
    if let Some(conflict) = idle.or_else(|| auto_rate::conflict(&drafts)) {
        return Err(conflicting(conflict, None, given, document));
    }
    cores::lay(&mut drafts);
    threads::lay(&mut drafts);
    drafts.iter_mut().for_each(|draft| room::lay(&mut draft.point));
    window::lay(&mut drafts);
    Ok(drafts)
}

/// Places a conflict where one of its keys is written. An override is preferred to the file, which was valid before.
fn conflicting(
    conflict: Conflict,
    point: Option<&Point>,
    given: &[Option<Given<'_>>],
    document: &Source<'_>,
) -> SpecError {
    let Conflict { keys, message, help } = conflict;
    let written = |keys: [&'static Key; 2]| {
        let written = || keys.into_iter().filter_map(|key| Some((key, given[keys::position(key)].as_ref()?)));
        let overridden = written().find(|(_, given)| !std::ptr::eq(given.source, document));
        overridden.or_else(|| written().next())
    };
    // If neither key is written, both are defaults, and the error points at the protocol or the name.
    let (key, written) = written(keys).or_else(|| written([&keys::PROTOCOL, &keys::NAME])).expect("it has a name");
    let value = point.and_then(|point| point.coordinate(key));
    let index = written.values.iter().position(|each| Some(each) == value).unwrap_or(0);
    written.source.error(&written.places[index], Some(key.full()), Complaint::new(message).help(help))
}

fn too_many(settings: &[Vec<Value>], given: &[Option<Given<'_>>]) -> SpecError {
    let lists = point_keys().iter().zip(settings).filter(|(_, values)| values.len() > 1);
    let lists: Vec<_> = lists.map(|(key, values)| format!("{} {}", values.len(), key.name)).collect();
    let message = format!("more than {MAX_POINTS} points: {}", lists.join(" x "));
    let longest = given.iter().flatten().max_by_key(|given| given.values.len()).expect("defaults are one point");
    let key =
        point_keys().iter().zip(given).find(|(_, each)| each.as_ref().is_some_and(|each| std::ptr::eq(each, longest)));
    let complaint = Complaint::new(message).help("shorten the lists, or make them several configs");
    longest.source.error(&longest.at, key.map(|(key, _)| key.full()), complaint)
}
