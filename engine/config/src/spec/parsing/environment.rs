//! The settings that `endpoints` may stand for: those in the variables of a system's own client, or in a connection string.

use crate::spec::checks::conflict::Conflict;
use crate::spec::keys::key::Key;
use crate::spec::keys::value::{Kind, Value};
use crate::spec::keys::{self, PROTOCOL, point_keys};
use crate::spec::parsing::logins;
use crate::spec::parsing::scalar::scalar;
use crate::spec::settings::protocol::ProtocolName;

/// Replaces the word `env` or a connection string by the endpoints, and sets the other keys that it names and the config does not.
/// So a stored config needs no variable.
pub(in crate::spec) fn assume(settings: &mut [Vec<Value>], is_given: impl Fn(&Key) -> bool) -> Result<(), Conflict> {
    let protocols: Vec<ProtocolName> = settings[keys::position(&PROTOCOL)].iter().map(Value::get).collect();
    for system in protocols {
        let key_of =
            |name: &str| point_keys().iter().copied().find(|key| key.section == system.name() && key.name == name);
        let Some((facts, endpoints)) = system.info().system.zip(key_of("endpoints")) else { continue };
        let [Value::Folder(written)] = &settings[keys::position(endpoints)].clone()[..] else { continue };
        let (word, path) = written.split_at(written.find('/').unwrap_or(written.len()));
        let is_env = word.eq_ignore_ascii_case("env");
        let (shown, source) = if is_env { (" \"env\"", "variable") } else { ("", "option") };
        let refused = |why: &str| {
            let (why, help) = why.split_once("; ").unwrap_or((why, "name the endpoints instead"));
            Conflict { keys: [endpoints, &PROTOCOL], message: format!("{endpoints}{shown}: {why}"), help: help.into() }
        };
        let found = match (facts.variables, facts.connection_string, key_of("prefix")) {
            (Some(read), ..) if is_env && path.is_empty() => read(),
            (Some(_), _, Some(prefix)) if is_env && is_given(prefix) => {
                Err(format!("it has a path, and {prefix} is set too; leave one out"))
            }
            (Some(read), _, Some(prefix)) if is_env => {
                settings[keys::position(prefix)] = vec![Value::Folder(path.into())];
                read()
            }
            _ if !logins::is_connection_string(written) => continue,
            (_, Some(read), _) => read(written),
            (_, None, _) => Err(format!("{system} takes no connection string; write HOST:PORT for each member")),
        };
        for (name, text) in found.map_err(|why| refused(&why))? {
            let Some(key) = key_of(name).filter(|key| key.name == endpoints.name || !is_given(key)) else { continue };
            let flawed = |flaw: &str| refused(&format!("the {source} for `{name}` {flaw}; correct that {source}"));
            logins::check(name, &text).map_err(flawed)?;
            let value = match key.kind {
                Kind::Folder => Value::Folder(text),
                _ => Value::read(&scalar(&text), key).map_err(|_| flawed(&format!("must be {}", key.expects())))?,
            };
            settings[keys::position(key)] = vec![value];
        }
    }
    Ok(())
}
