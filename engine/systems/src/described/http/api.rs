//! The table `[http]` of a description: the requests that it writes, and the meaning of the responses.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::{BufMut as _, BytesMut};
use quorumbench_config::spec::parsing::template::{Part, Template};

use super::super::encoding::{put_key, put_value, value_of};
use super::super::placeholders::Placeholders;
use super::super::quoting::find;
use super::response::Response;
use crate::adapter::secret::PASSWORD;
use crate::adapter::{MemberStatus, SystemReply};

/// Placeholders of a request's key and value: as text, and in Base64.
pub(crate) const OF_KEY: [&str; 2] = [KEY, KEY_BASE64];
pub(crate) const OF_VALUE: [&str; 2] = [VALUE, VALUE_BASE64];
/// The placeholder of a number in a response.
pub(crate) const NUMBER: &str = "n";

#[derive(Clone, Debug, Default)]
pub struct HttpApi {
    pub(crate) put: HttpRequest,
    pub(crate) get: HttpRequest,
    pub(crate) stale_get: Option<HttpRequest>,
    pub(crate) delete: Option<HttpRequest>,
    pub(crate) status: Option<HttpRequest>,
    pub(crate) setup: Vec<HttpRequest>,
    /// Lines of the form `Name: value`.
    pub(crate) headers: Vec<Template>,
    pub(crate) patterns: Patterns,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct HttpRequest {
    pub(crate) method: String,
    pub(crate) path: Template,
    pub(crate) body: Template,
}

/// Texts to find in a response. `found`, `term` and `applied` have one placeholder, which captures what stands in its place.
#[derive(Clone, Debug, Default)]
pub(crate) struct Patterns {
    pub(crate) leads: Option<Template>,
    pub(crate) no_leader: Option<Template>,
    pub(crate) found: Option<Template>,
    pub(crate) term: Option<Template>,
    pub(crate) applied: Option<Template>,
    pub(crate) refused: Option<Template>,
    pub(crate) error: Option<Template>,
}

/// The purpose of a request, which decides what its response means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Put,
    Get,
    StaleGet,
    Delete,
    Status,
    /// A read in place of the status of a running cluster, which gets no needless write.
    Ping,
    Setup,
}

impl HttpApi {
    /// Returns the API of one member, in which only keys and values are left to fill in.
    pub(in super::super) fn of_member(&self, placeholders: &Placeholders<'_>) -> Self {
        let request = |request: &HttpRequest| HttpRequest {
            method: request.method.clone(),
            path: placeholders.fill(&request.path),
            body: placeholders.fill(&request.body),
        };
        let pattern = |pattern: &Option<Template>| pattern.as_ref().map(|pattern| placeholders.fill(pattern));
        let Patterns { leads, no_leader, found, term, applied, refused, error } = &self.patterns;
        Self {
            put: request(&self.put),
            get: request(&self.get),
            stale_get: self.stale_get.as_ref().map(request),
            delete: self.delete.as_ref().map(request),
            status: self.status.as_ref().map(request).filter(HttpRequest::is_filled),
            setup: self.setup.iter().map(request).collect(),
            // A header with `{secret}` is left out if there is no password.
            headers: self.headers.iter().map(|header| placeholders.fill(header)).filter(Template::is_filled).collect(),
            patterns: Patterns {
                leads: pattern(leads),
                no_leader: pattern(no_leader),
                found: pattern(found),
                term: pattern(term),
                applied: pattern(applied),
                refused: pattern(refused),
                error: pattern(error),
            },
        }
    }

    /// Returns the header lines of each request to this `HOST:PORT`.
    pub(super) fn header_lines(&self, host: &str) -> String {
        let mut lines: Vec<String> = self.headers.iter().map(Template::to_text).collect();
        // Without `Accept-Encoding`, a server may compress its response (RFC 9110, section 12.5.3).
        for (name, value) in [("Accept-Encoding:", "identity"), ("Host:", host)] {
            if !lines.iter().any(|line| line.to_ascii_lowercase().starts_with(&name.to_ascii_lowercase())) {
                lines.insert(0, format!("{name} {value}"));
            }
        }
        lines.join("\r\n") + "\r\n"
    }

    pub(super) fn reply(&self, purpose: Purpose, response: &Response, is_attached: bool) -> SystemReply {
        let Patterns { found, refused, error, .. } = &self.patterns;
        let is_read = matches!(purpose, Purpose::Get | Purpose::StaleGet | Purpose::Ping);
        let answered = || format!("it answered `{}` with {}", purpose.key(), response.quote());
        let reply = match response.code {
            _ if matches(refused.as_ref(), &response.body) => SystemReply::Refused(answered()),
            // RFC 9110, sections 15.4.4 and 15.5.9: the first may follow a write that succeeded, and the second ends an idle connection.
            303 if purpose == Purpose::Put => SystemReply::Unknown(answered()),
            408 => SystemReply::Retry(answered()),
            300..400 | 429 => SystemReply::Refused(answered()),
            404 if is_read => SystemReply::Value(None),
            404 if purpose == Purpose::Delete => SystemReply::Done,
            // The user of a running cluster may have the right to write, and none to ask for a role. A proxy may not pass that on.
            403 | 404 if purpose == Purpose::Status && is_attached => {
                return SystemReply::Status(MemberStatus { serves: true, is_denied: true, ..MemberStatus::default() });
            }
            401 | 403 => {
                return SystemReply::Failed(format!("{}; check its credentials, such as {PASSWORD}", answered()));
            }
            400..500 => return SystemReply::Failed(answered()),
            500.. => SystemReply::Unknown(answered()),
            _ if matches(error.as_ref(), &response.body) => SystemReply::Unknown(answered()),
            _ if is_read => SystemReply::Value(value_of(&found_value(found.as_ref(), &response.body))),
            _ => SystemReply::Done,
        };
        match (purpose, &reply) {
            (_, SystemReply::Retry(_)) | (Purpose::Ping, SystemReply::Unknown(_)) => reply,
            (Purpose::Status, _) => SystemReply::Status(self.status(response, &reply)),
            (Purpose::Ping, _) => {
                SystemReply::Status(MemberStatus { serves: true, is_denied: true, ..MemberStatus::default() })
            }
            _ => reply,
        }
    }

    /// Returns the status in a response that would give a write this `reply`.
    fn status(&self, response: &Response, reply: &SystemReply) -> MemberStatus {
        let Patterns { leads, no_leader, term, applied, .. } = &self.patterns;
        let status = MemberStatus { response: response.quote(), ..MemberStatus::default() };
        if self.status.is_none() {
            return MemberStatus { serves: true, leads: *reply == SystemReply::Done, ..status };
        }
        let number = |pattern: &Option<Template>| {
            let pattern = pattern.as_ref()?;
            let digits = capture(pattern, &response.body, u8::is_ascii_digit)
                .or_else(|| capture(pattern, &response.head, u8::is_ascii_digit))?;
            str::from_utf8(digits).ok()?.parse().ok()
        };
        let serves = !matches!(reply, SystemReply::Unknown(_)) && !matches(no_leader.as_ref(), &response.body);
        MemberStatus {
            serves,
            leads: serves && matches(leads.as_ref(), &response.body),
            term: number(term).unwrap_or(0),
            applied: number(applied).unwrap_or(0),
            ..status
        }
    }
}

impl HttpRequest {
    pub(in super::super) fn templates(&self) -> [&Template; 2] {
        [&self.path, &self.body]
    }

    fn is_filled(&self) -> bool {
        self.templates().into_iter().all(Template::is_filled)
    }

    /// Appends the request for a key and a value. `body` is a buffer.
    pub(super) fn write(&self, headers: &str, key: &str, value: &[u8], body: &mut BytesMut, output: &mut BytesMut) {
        body.clear();
        write_filled(&self.body, key, value, body);
        output.put_slice(self.method.as_bytes());
        output.put_u8(b' ');
        write_filled(&self.path, key, value, output);
        output.put_slice(b" HTTP/1.1\r\n");
        output.put_slice(headers.as_bytes());
        if !body.is_empty() || self.method != "GET" {
            let _ = write!(output, "Content-Length: {}\r\n", body.len());
        }
        output.put_slice(b"\r\n");
        output.put_slice(body);
    }
}

impl Purpose {
    /// Returns the key of its request in a description.
    const fn key(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Get | Self::Ping => "get",
            Self::StaleGet => "stale_get",
            Self::Delete => "delete",
            Self::Status => "status",
            Self::Setup => "setup",
        }
    }
}

fn write_filled(template: &Template, key: &str, value: &[u8], output: &mut BytesMut) {
    for part in template.parts() {
        let name = match part {
            Part::Text(text) => {
                output.put_slice(text.as_bytes());
                continue;
            }
            Part::Placeholder(name) => name.as_str(),
        };
        let start = output.len();
        if OF_KEY.contains(&name) {
            put_key(output, key);
        } else {
            put_value(output, value);
        }
        if matches!(name, KEY_BASE64 | VALUE_BASE64) {
            let encoded = BASE64.encode(&output[start..]);
            output.truncate(start);
            output.put_slice(encoded.as_bytes());
        }
    }
}

fn matches(pattern: Option<&Template>, body: &[u8]) -> bool {
    matches!(pattern.map(Template::parts), Some([Part::Text(text)]) if find(body, text.as_bytes()).is_some())
}

/// Returns the text of the value in the body of a response to a read; empty if it has none.
fn found_value(found: Option<&Template>, body: &[u8]) -> Vec<u8> {
    let Some(found) = found else { return body.trim_ascii().to_vec() };
    let is_of_value = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/=".contains(byte);
    let text = capture(found, body, is_of_value).unwrap_or_default();
    if found.placeholders().any(|name| name == VALUE_BASE64) {
        return BASE64.decode(text).unwrap_or_else(|_| text.to_vec());
    }
    text.to_vec()
}

/// Returns the first run of allowed bytes that stands in the place of a pattern's placeholder.
fn capture<'a>(pattern: &Template, text: &'a [u8], is_allowed: fn(&u8) -> bool) -> Option<&'a [u8]> {
    let text_of = |part: Option<&'_ Part>| match part {
        Some(Part::Text(text)) => text.clone(),
        _ => String::new(),
    };
    let before = text_of(pattern.parts().first());
    let after = text_of(pattern.parts().last());
    let mut rest = text;
    while !rest.is_empty() {
        rest = &rest[find(rest, before.as_bytes())? + before.len()..];
        let (captured, following) = rest.split_at(rest.iter().take_while(|byte| is_allowed(byte)).count());
        if !captured.is_empty() && following.starts_with(after.as_bytes()) {
            return Some(captured);
        }
        rest = if before.is_empty() { following.get(1..)? } else { following };
    }
    None
}

const KEY: &str = "key";
const KEY_BASE64: &str = "key_base64";
const VALUE: &str = "value";
const VALUE_BASE64: &str = "value_base64";

#[cfg(test)]
mod tests {
    use super::super::super::encoding::sample_value;
    use super::*;

    fn pattern(text: &str) -> Option<Template> {
        (!text.is_empty()).then(|| Template::parse(text))
    }

    fn response(code: u16, body: &str) -> Response {
        let head = "HTTP/1.1 200 OK\r\nX-Raft-Term: 7\r\n\r\n".into();
        Response { code, head, body: body.into(), ..Response::default() }
    }

    #[test]
    fn a_request_has_its_key_and_value_as_text_or_in_base64() {
        let body = Template::parse(r#"{"k":"{key_base64}","v":"{value}"}"#);
        let request = HttpRequest { method: "POST".into(), path: Template::parse("/kv/{key}"), body };
        let mut output = BytesMut::new();
        request.write("Host: a\r\n", "/q/1", &sample_value(5), &mut BytesMut::new(), &mut output);
        let expected =
            "POST /kv/q-1 HTTP/1.1\r\nHost: a\r\nContent-Length: 35\r\n\r\n{\"k\":\"cS0x\",\"v\":\"0500000000000000\"}";
        assert_eq!(output, expected);
    }

    #[test]
    fn only_a_refusal_is_certain_to_have_had_no_effect() {
        let patterns = Patterns { refused: pattern("not leader"), error: pattern("\"error\""), ..Patterns::default() };
        let api = HttpApi { patterns, ..HttpApi::default() };
        for (code, body, expected) in [
            (201, "", "Done"),
            (200, "{\"error\": 1}", "Unknown"),
            (200, "{\"error\": \"not leader\"}", "Refused"),
            (303, "", "Unknown"),
            (307, "", "Refused"),
            (408, "", "Retry"),
            (429, "", "Refused"),
            (404, "", "Failed"),
            (400, "not leader", "Refused"),
            (500, "", "Unknown"),
        ] {
            let reply = format!("{:?}", api.reply(Purpose::Put, &response(code, body), false));
            assert!(reply.starts_with(expected), "{code} {body}: {reply}");
        }
    }

    #[test]
    fn a_read_finds_its_value_or_none() {
        let five = Some(sample_value(5).into());
        for (found, code, body, expected) in [
            ("", 200, "0500000000000000\n", &five),
            ("", 200, "", &None),
            ("", 404, "no such key", &None),
            ("\"v\":\"{value}\"", 200, r#"{"v":"","x":{"v":"0500000000000000"}}"#, &five),
            ("\"v\":\"{value}\"", 200, r#"{"v":null}"#, &None),
            ("{value}\"}", 200, r#"{"key":"0500000000000000"}"#, &five),
            ("v={value_base64}", 200, "v=MDUwMDAwMDAwMDAwMDAwMA==", &five),
        ] {
            let api =
                HttpApi { patterns: Patterns { found: pattern(found), ..Patterns::default() }, ..HttpApi::default() };
            assert_eq!(
                api.reply(Purpose::Get, &response(code, body), false),
                SystemReply::Value(expected.clone()),
                "{body}"
            );
        }
    }

    #[test]
    fn a_status_has_its_role_in_the_body_and_its_numbers_in_the_body_or_the_headers() {
        let patterns = Patterns {
            leads: pattern("1"),
            no_leader: pattern("none"),
            term: pattern("X-Raft-Term: {n}"),
            applied: pattern("index={n}"),
            ..Patterns::default()
        };
        let api = HttpApi { status: Some(HttpRequest::default()), patterns, ..HttpApi::default() };
        for (code, body, expected) in [
            (200, "1 index=40", (true, true, 7, 40)),
            (429, "0", (true, false, 7, 0)),
            (200, "none", (false, false, 7, 0)),
            (503, "1", (false, false, 7, 0)),
        ] {
            let SystemReply::Status(status) = api.reply(Purpose::Status, &response(code, body), false) else {
                panic!("{body}")
            };
            assert_eq!((status.serves, status.leads, status.term, status.applied), expected, "{body}");
        }
    }
}
