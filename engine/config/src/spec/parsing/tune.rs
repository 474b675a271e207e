//! The top-level key `tune`, which lists the axes that a search may change: `tune = ["batch.commands", "batch.window"]`.

use crate::spec::keys::key::Key;
use crate::spec::keys::point_keys;
use crate::spec::keys::value::Value;
use crate::spec::parsing::document::own_name;
use crate::spec::parsing::error::{Complaint, SpecError, nearest};
use crate::spec::parsing::tables::Written;

/// Parses the list into coordinate names.
pub(in crate::spec) fn read(written: Written<'_>) -> Result<Vec<&'static str>, SpecError> {
    let Written { key: tune, source, items, .. } = written;
    let mut axes: Vec<&'static str> = Vec::new();
    for (item, at) in items {
        let error = |complaint| source.error_of(tune, &at, complaint);
        let name = Value::read(&item, tune).map_err(error)?.to_string();
        let key = axis(&name).map_err(error)?;
        if axes.contains(&key.coordinate) {
            return Err(error(Complaint::new(format!("names {key} twice")).help("leave one of them out")));
        }
        axes.push(key.coordinate);
    }
    Ok(axes)
}

/// Finds an axis by its full name or its coordinate.
pub(in crate::spec) fn axis(name: &str) -> Result<&'static Key, Complaint> {
    let (section, word) = name.rsplit_once('.').unwrap_or(("", name));
    let own = format!("{}{}", &name[..name.len() - word.len()], own_name(section, word));
    let key = point_keys().iter().copied().find(|key| key.full() == own || key.coordinate == own);
    match key {
        Some(key) if key.axis => Ok(key),
        Some(key) => Err(Complaint::new(format!("names {key}, which takes one value and is not an axis"))),
        None => {
            let last = name.rsplit('.').next().unwrap_or(name);
            let complaint = Complaint::new(format!("names `{name}`, which is not a key"));
            let axes = || point_keys().iter().filter(|key| key.axis);
            let near = nearest(last, axes().map(|key| key.name));
            Err(match axes().find(|key| Some(key.name) == near) {
                Some(key) => complaint.help(format!("did you mean {key}?")),
                None => complaint.help("name axes, such as `batch.commands`"),
            })
        }
    }
}
