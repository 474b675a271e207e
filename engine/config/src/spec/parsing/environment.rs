//! `endpoints = "env"`: the settings that a system's own client takes from its variables.

use crate::spec::checks::conflict::Conflict;
use crate::spec::keys::key::Key;
use crate::spec::keys::value::Value;
use crate::spec::keys::{self, PROTOCOL, point_keys};
use crate::spec::parsing::logins;
use crate::spec::settings::protocol::ProtocolName;

/// Replaces that word by the endpoints in the variables, and sets the other keys that they name and the config does not. So a
/// stored config needs no variable.
pub(in crate::spec) fn assume(settings: &mut [Vec<Value>], is_given: impl Fn(&Key) -> bool) -> Result<(), Conflict> {
    let protocols: Vec<ProtocolName> = settings[keys::position(&PROTOCOL)].iter().map(Value::get).collect();
    for system in protocols {
        let key_of =
            |name: &str| point_keys().iter().copied().find(|key| key.section == system.name() && key.name == name);
        let Some((read, endpoints)) = system.info().system.and_then(|info| info.variables).zip(key_of("endpoints"))
        else {
            continue;
        };
        let [Value::Folder(written)] = &settings[keys::position(endpoints)][..] else { continue };
        let (word, path) = written.split_at(written.find('/').unwrap_or(written.len()));
        if !word.eq_ignore_ascii_case("env") {
            continue;
        }
        let path = path.to_owned();
        let refused = |why: &str| {
            let (why, help) = why.split_once("; ").unwrap_or((why, "name the endpoints instead"));
            Conflict { keys: [endpoints, &PROTOCOL], message: format!("{endpoints} \"env\": {why}"), help: help.into() }
        };
        if let Some(prefix) = key_of("prefix")
            && !path.is_empty()
        {
            if is_given(prefix) {
                return Err(refused(&format!("it has a path, and {prefix} is set too; leave one out")));
            }
            settings[keys::position(prefix)] = vec![Value::Folder(path)];
        }
        for (name, text) in read().map_err(|why| refused(&why))? {
            let Some(key) = key_of(name).filter(|key| key.name == endpoints.name || !is_given(key)) else { continue };
            logins::check(name, &text)
                .map_err(|flaw| refused(&format!("the variable for `{name}` {flaw}; correct that variable")))?;
            settings[keys::position(key)] = vec![Value::Folder(text)];
        }
    }
    Ok(())
}
