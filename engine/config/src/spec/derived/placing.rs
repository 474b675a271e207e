//! Settings that follow from a config's regions: their round trips out of a table, and enough clients.

use std::path::Path;

use crate::spec::keys::key::Key;
use crate::spec::keys::value::Value;
use crate::spec::keys::{
    self, CLIENT_DELAY, CLIENT_REGIONS, CLIENTS, DELAY, NODES, PROPOSERS, PROTOCOL, REGIONS, REPLICAS, ROUND_TRIPS,
};
use crate::spec::parsing::error::Complaint;
use crate::spec::parsing::expand;
use crate::spec::parsing::files;
use crate::spec::parsing::matrix::Matrix;
use crate::spec::settings::protocol::ProtocolName;
use crate::spec::settings::regions::{EVERY_REGION, MAX_PLACES, Regions, Span, listed};
use crate::text::folded;

/// Replaces the tables among the values of `network.round_trips` by the round trips that the config needs. Returns notes. An
/// error has the index of its value.
pub(in crate::spec) fn read_tables(
    settings: &mut [Vec<Value>],
    is_resolved: bool,
) -> Result<Vec<String>, (usize, Complaint)> {
    let mut notes = Vec::new();
    let mut values = settings[keys::position(&ROUND_TRIPS)].clone();
    let is_set = |key: &Key| key.default_value().is_some_and(|default| settings[keys::position(key)] != [default]);
    for (index, value) in values.iter_mut().enumerate() {
        let regions = match &*value {
            Value::Folder(path) => {
                let (span, path) = Span::split(path);
                files::read(Path::new(path), |text| picked(text, span, settings, &mut notes))
            }
            Value::Label(text) => {
                let (span, text) = Span::split(text);
                picked(text, span, settings, &mut notes)
                    .map_err(|why| Complaint::new(format!("cannot read its table: {why}")))
            }
            Value::Regions(regions) => Ok(regions.clone()),
            _ => continue,
        };
        let regions = regions.map_err(|complaint| (index, complaint))?;
        *value =
            Value::Regions(if is_set(&DELAY) || is_set(&CLIENT_DELAY) { regions.without_diagonal() } else { regions });
    }
    if let Some(index) = (1..values.len()).find(|&index| values[..index].contains(&values[index])) {
        return Err((index, Complaint::new("lists the same round trips twice").help("leave one of them out")));
    }
    // In a resolved config, pairs that belong together are joined already, so a list there is an axis.
    let pairs: Vec<String> = values.iter().map(Value::to_string).collect();
    settings[keys::position(&ROUND_TRIPS)] =
        Regions::of_pairs(&pairs).filter(|_| !is_resolved).map_or(values, |all| vec![Value::Regions(all)]);
    Ok(notes)
}

fn picked(text: &str, span: Span, settings: &[Vec<Value>], notes: &mut Vec<String>) -> Result<Regions, String> {
    let matrix = match Regions::parse(text) {
        Ok(regions) if span == Span::OneWay => return regions.doubled(),
        Ok(regions) => return Ok(regions),
        Err(_) => Regions::bad_line(text).map_or_else(|| Matrix::parse(text), Err)?,
    };
    let values = |key: &Key| &settings[keys::position(key)];
    let mut names: Vec<String> = Vec::new();
    if values(&REGIONS).contains(&Value::Auto) {
        let sizes = [&REPLICAS, &NODES].into_iter().filter(|key| expand::has_effect(key, settings)).flat_map(values);
        let (most, all) = (sizes.map(Value::count).max().unwrap_or(1).min(MAX_PLACES), matrix.names().len());
        names.extend(matrix.names().iter().take(most).cloned());
        notes.extend((most < all).then(|| {
            format!("{ROUND_TRIPS} has {all} regions, and nodes are in the first {most}; {REGIONS} picks others")
        }));
    }
    for value in values(&REGIONS).iter().chain(values(&CLIENT_REGIONS)) {
        let Value::Label(text) = value else { continue };
        for name in listed(text).filter(|_| text != EVERY_REGION) {
            names.extend((!names.iter().any(|other| folded(other) == folded(name))).then(|| name.to_owned()));
        }
    }
    matrix.pick(&names, span)
}

/// Gives each place of `network.client_regions` as many clients, and a proposer, unless the config has their numbers. All points
/// get the same, so that rows are alike. Beside a leaderless protocol from elsewhere, the proposers are `auto`.
pub(in crate::spec) fn assume_clients(settings: &mut [Vec<Value>], is_given: impl Fn(&Key) -> bool) {
    let is_own = |value: &Value| matches!(value.get::<ProtocolName>(), it if it.is_guest() && it.is_leaderless());
    let has_own = settings[keys::position(&PROTOCOL)].iter().any(is_own);
    if has_own && !is_given(&PROPOSERS) {
        settings[keys::position(&PROPOSERS)] = vec![Value::Auto];
    }
    if settings[keys::position(&CLIENT_REGIONS)] == [Value::Auto] {
        return;
    }
    let drafts = expand::expand(settings).unwrap_or_default();
    let places: Vec<usize> = drafts.iter().map(|draft| draft.point.client_places()).collect();
    let Some(&most) = places.iter().max() else { return };
    if settings[keys::position(&CLIENTS)] == [Value::Auto] {
        let even = (most..=MAX_PLACES).find(|clients| places.iter().all(|&places| clients.is_multiple_of(places)));
        settings[keys::position(&CLIENTS)] = vec![Value::Count(even.unwrap_or(most) as u64)];
    }
    if !is_given(&PROPOSERS) && !has_own && most > 1 {
        let voters = drafts.iter().map(|draft| draft.point.most_proposers());
        let fewest = voters.chain(settings[keys::position(&CLIENTS)].iter().map(Value::count)).min();
        settings[keys::position(&PROPOSERS)] = vec![Value::Count(fewest.unwrap_or(1) as u64)];
        expand::reset_if_idle(&PROPOSERS, settings);
    }
}
