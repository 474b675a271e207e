//! Parses the table `[http]` of a description.

use quorumbench_config::spec::SpecError;
use quorumbench_config::spec::parsing::logins::announces_login;
use quorumbench_config::spec::parsing::template::Template;

use super::reader::{Entry, Table};
use super::scope::{Place, Scope};
use crate::described::http::api::{HttpApi, HttpRequest, NUMBER, OF_KEY, OF_VALUE, Patterns};

pub(super) const KEYS: [&str; 14] = [
    "put",
    "get",
    "stale_get",
    "delete",
    "status",
    "leads",
    "no_leader",
    "found",
    "term",
    "applied",
    "refused",
    "error",
    "headers",
    "setup",
];
const OF_PUT: [&str; 4] = [OF_KEY[0], OF_KEY[1], OF_VALUE[0], OF_VALUE[1]];

pub(super) fn parse(table: &Table<'_>, scope: &mut Scope) -> Result<HttpApi, SpecError> {
    let put = keyed_request(table.required("put", "\"PUT /kv/{key} {value}\"")?, scope, &OF_PUT)?;
    let get = keyed_request(table.required("get", "\"GET /kv/{key}\"")?, scope, &OF_KEY)?;
    let stale_get = table.get("stale_get").map(|entry| keyed_request(entry, scope, &OF_KEY)).transpose()?;
    let delete = table.get("delete").map(|entry| keyed_request(entry, scope, &OF_KEY)).transpose()?;
    let status = table.get("status").map(|entry| request(entry, scope, &[])).transpose()?;
    if status.is_some() && table.get("leads").is_none() {
        return Err(table.missing("leads", "add the text that only the leader's response to `status` has"));
    }
    let of_status = ["leads", "no_leader", "term", "applied"].into_iter().find_map(|key| table.get(key));
    if let (None, Some(entry)) = (&status, of_status) {
        return Err(entry
            .name_error("is sought in the response to `status`, which is missing", "add `status`, or leave this out"));
    }
    let setup =
        table.get("setup").map(|entry| entry.items().unwrap_or_else(|| vec![entry.clone()])).unwrap_or_default();
    let setup = setup.iter().map(|entry| request(entry, scope, &[])).collect::<Result<_, _>>()?;
    let headers = table.get("headers").map(|entry| headers(entry, scope)).transpose()?.unwrap_or_default();
    let mut pattern = |key, captures| table.get(key).map(|entry| pattern(entry, scope, captures)).transpose();
    let patterns = Patterns {
        leads: pattern("leads", &[])?,
        no_leader: pattern("no_leader", &[])?,
        found: pattern("found", &OF_VALUE)?,
        term: pattern("term", &[NUMBER])?,
        applied: pattern("applied", &[NUMBER])?,
        refused: pattern("refused", &[])?,
        error: pattern("error", &[])?,
    };
    Ok(HttpApi { put, get, stale_get, delete, status, setup, headers, patterns })
}

/// Parses a request that must have its key, and its value if that is among the `placeholders`.
fn keyed_request(
    entry: &Entry<'_>,
    scope: &mut Scope,
    placeholders: &'static [&str],
) -> Result<HttpRequest, SpecError> {
    let request = request(entry, scope, placeholders)?;
    for forms in placeholders.chunks(2) {
        if !request.path.placeholders().chain(request.body.placeholders()).any(|name| forms.contains(&name)) {
            return Err(entry.error(&format!("lacks {{{}}}", forms[0]), "add it to the path or the body"));
        }
    }
    Ok(request)
}

/// Parses `METHOD PATH [BODY]`.
fn request(entry: &Entry<'_>, scope: &mut Scope, placeholders: &'static [&str]) -> Result<HttpRequest, SpecError> {
    let (method, rest) = split_word(entry.text()?);
    let (path, body) = split_word(rest);
    let method = method.to_ascii_uppercase();
    if path.starts_with("https://") {
        return Err(entry.error(
            "asks for TLS, which only a running cluster can have",
            "write only the path here, and https://HOST:PORT in the key `endpoints`",
        ));
    }
    if !method.bytes().all(|byte| byte.is_ascii_uppercase()) || !path.starts_with('/') {
        return Err(entry.error(
            "must be a method, a path without a host, and an optional body",
            "write it as in \"PUT /kv/{key} {value}\"",
        ));
    }
    if method == "HEAD" {
        return Err(entry.error("has the method HEAD, whose response has no body", "use GET"));
    }
    if !path.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(entry.error("has a path with a character that a URL cannot have", "percent-encode it"));
    }
    let place = Place::Http(placeholders);
    Ok(HttpRequest { method, path: scope.template(entry, path, place)?, body: scope.template(entry, body, place)? })
}

/// Parses a table of headers, or one or more lines of the form `Name: value`.
fn headers(entry: &Entry<'_>, scope: &mut Scope) -> Result<Vec<Template>, SpecError> {
    let items =
        if entry.is_table() { entry.table()?.entries } else { entry.items().unwrap_or_else(|| vec![entry.clone()]) };
    let mut lines = Vec::new();
    for item in &items {
        let line = if entry.is_table() { format!("{}: {}", item.name, item.text()?) } else { item.text()?.to_owned() };
        let name = line.split_once(':').map_or("", |(name, _)| name);
        if http::HeaderName::try_from(name).is_err() || line.contains(char::is_control) {
            return Err(item.error("is not a header", "write one line, as in \"Content-Type: application/json\""));
        }
        if ["content-length", "transfer-encoding"].contains(&&*name.to_ascii_lowercase()) {
            return Err(item.error(&format!("has {name}, which the run decides"), "leave it out"));
        }
        let header = scope.template(item, &line, Place::Http(&[]))?;
        if announces_login(name) && header.placeholders().any(|used| scope.settings.iter().any(|own| own == used)) {
            return Err(item.error(
                &format!("has a setting in {name}, but results store all settings"),
                "write {secret}, which is the variable QUORUMBENCH_PASSWORD for a running cluster",
            ));
        }
        lines.push(header);
    }
    Ok(lines)
}

/// Parses a text to find in a response. It must have one of the placeholders that `captures` lists, if there are any.
fn pattern(entry: &Entry<'_>, scope: &mut Scope, captures: &'static [&str]) -> Result<Template, SpecError> {
    let text = entry.text()?;
    if text.is_empty() {
        return Err(entry.error("is empty, and so would match every response", "write a part of the response"));
    }
    let pattern = scope.template(entry, text, Place::Http(captures))?;
    match captures.first() {
        Some(capture) if pattern.placeholders().filter(|name| captures.contains(name)).count() != 1 => {
            Err(entry
                .error(&format!("must have {{{capture}}} once"), "write it with the text before it in the response"))
        }
        _ => Ok(pattern),
    }
}

fn split_word(text: &str) -> (&str, &str) {
    let text = text.trim_ascii_start();
    let (word, rest) = text.split_once(|c: char| c.is_ascii_whitespace()).unwrap_or((text, ""));
    (word, rest.trim_ascii_start())
}
