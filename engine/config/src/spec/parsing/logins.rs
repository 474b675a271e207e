//! The keys whose values may hold a login. The key decides what is quoted or stored, since a password can have any shape.

use std::net::Ipv6Addr;
use std::ops::Range;

use toml::de::{DeTable, DeValue};

/// Returns whether the value at this path of a config or a description may hold a login.
pub(crate) fn may_hold_login(path: &[&str]) -> bool {
    match path {
        ["settings" | "lists" | "gossip", ..] => false,
        // Client libraries take a whole connection string in its place.
        [.., "database"] => true,
        _ => path.iter().any(|name| is_login_key(name)),
    }
}

/// Returns whether the name of a header or a setting announces a login, as `X-Api-Key` and `db_password` do.
pub fn announces_login(name: &str) -> bool {
    let name = name.to_ascii_lowercase().replace(['-', '_'], "");
    LOGIN_ENDINGS.iter().any(|ending| name.ends_with(ending))
}

/// Returns whether a text has no character that only a value, such as a URL, would have.
pub(super) fn could_be_key(text: &str) -> bool {
    !text.contains([':', '@', '/', '?', ';', ','])
}

/// Refuses a value of `endpoints`, `database` or `user` that has room for more than addresses or a name, since results store it.
/// The error continues a sentence that begins with the key.
pub(super) fn check(key: &str, value: &str) -> Result<(), &'static str> {
    let is_name = || value.chars().all(|c| c.is_alphanumeric() || "-_.@+$#|".contains(c));
    match key {
        "endpoints" if is_connection_string(value) && !may_have_password(value) => Ok(()),
        "endpoints" if is_connection_string(value) || value.split([',', ' ']).any(has_more_than_address) => {
            Err("contains credentials or options, which would be stored with the results")
        }
        "database" if value.contains([':', '@', '=']) => Err("takes a name, and no connection string"),
        "user" if !is_name() => Err("has a colon or another character that may begin a password"),
        _ => Ok(()),
    }
}

/// Returns whether a value of `endpoints` is the URL of a database, or has libpq's `key=value`. Its parser refuses unknown options.
pub(super) fn is_connection_string(value: &str) -> bool {
    let value = value.to_ascii_lowercase();
    let has_scheme = value.split_once("://").is_some_and(|(scheme, _)| DATABASE_SCHEMES.contains(&scheme));
    has_scheme || value.split(' ').any(|pair| pair.starts_with("host="))
}

fn may_have_password(connection_string: &str) -> bool {
    let text = connection_string.to_ascii_lowercase();
    let (scheme, rest) = text.split_once("://").unwrap_or_default();
    // In a URL of Redis, a single word before the host is the password.
    let takes_user = scheme.starts_with("postgres") || scheme.starts_with("mongodb");
    text.contains("password") || rest.rsplit_once('@').is_some_and(|(login, _)| login.contains(':') || !takes_user)
}

/// Returns the start of the first value in a line of a text that an error at `at` must not quote.
pub(super) fn first_hidden(text: &str, line: &Range<usize>, at: &Range<usize>) -> Option<usize> {
    let after_sign = |from: usize| Some(line.end - text.get(from..line.end)?.split_once('=')?.1.trim_start().len());
    // The error is about a name, which may be a misspelling of any key.
    let is_about_name = text[at.end..].trim_start_matches([' ', '\t']).starts_with(['=', '.']);
    let of_name = if is_about_name { after_sign(at.end) } else { None };
    let of_login = match DeTable::parse(text) {
        Ok(table) => first_login_in(table.get_ref(), &[], line),
        // Without valid TOML, a value may go on to any later line.
        Err(_) if has_login_key(&text[..line.end]) => {
            Some(after_sign(line.start).filter(|&end| could_be_key(&text[line.start..end])).unwrap_or(line.start))
        }
        Err(_) => None,
    };
    of_name.into_iter().chain(of_login).min()
}

fn first_login_in(table: &DeTable<'_>, path: &[&str], line: &Range<usize>) -> Option<usize> {
    let starts = table.iter().filter_map(|(name, value)| {
        let path = [path, &[name.get_ref().as_ref()]].concat();
        if let DeValue::Table(inner) = value.get_ref() {
            return first_login_in(inner, &path, line);
        }
        let is_in_line = value.span().start < line.end && value.span().end > line.start;
        (is_in_line && may_hold_login(&path)).then_some(value.span().start.max(line.start))
    });
    starts.min()
}

fn has_login_key(text: &str) -> bool {
    text.match_indices(['=', '.', ']']).any(|(end, _)| {
        let before = text[..end].trim_end_matches([' ', '\t', '"', '\'']);
        before.rsplit(|c: char| !c.is_alphanumeric()).next().is_some_and(|name| may_hold_login(&[name]))
    })
}

/// Also takes a coordinate, such as `etcd_user`.
fn is_login_key(name: &str) -> bool {
    let last = name.rsplit('_').next().unwrap_or(name);
    LOGIN_KEYS.iter().any(|key| key.eq_ignore_ascii_case(last)) || announces_login(name)
}

fn has_more_than_address(endpoint: &str) -> bool {
    let rest = endpoint.split_once("://").map_or(endpoint, |(_, rest)| rest);
    let address = rest.split('/').next().unwrap_or_default();
    let after_host = address.rsplit(']').next().unwrap_or_default();
    let has_further_field = after_host.matches(':').count() > 1 && address.parse::<Ipv6Addr>().is_err();
    has_further_field || endpoint.contains(['@', '=', '?', ';'])
}

/// The keys of a running cluster, those of a description, and those of its `[http]`.
#[rustfmt::skip]
const LOGIN_KEYS: [&str; 16] = [
    "endpoints", "user", "key",
    "env", "files", "driver", "setup", "stop", "upgrade", "needs", "overrides",
    "headers", "put", "get", "delete", "status",
];
const DATABASE_SCHEMES: [&str; 8] =
    ["postgres", "postgresql", "mongodb", "mongodb+srv", "redis", "rediss", "valkey", "valkeys"];
const LOGIN_ENDINGS: [&str; 8] = ["password", "passwd", "token", "secret", "apikey", "auth", "authorization", "cookie"];
