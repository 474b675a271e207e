//! A connection in HTTP/1.1. It has one request open at a time, since servers handle pipelined requests one after another.

use std::io;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::BytesMut;

use super::encoding::sample_value;
use super::quoting::malformed;
use crate::adapter::secret::{password, user};
use crate::adapter::{SessionBuffers, SystemReply, SystemRequest, SystemSession, SystemSettings};

pub(crate) mod api;
pub(crate) mod response;

use api::{HttpApi, Purpose};
use response::ResponseParser;

pub(super) struct HttpSession {
    api: HttpApi,
    header_lines: String,
    /// The index of the request of `setup` that this session sends in place of a status request.
    setup: Option<usize>,
    parser: ResponseParser,
    open: Option<(u64, Purpose)>,
    /// The key that is read in place of a status that is missing; `None` for members that the run starts.
    absent_key: Option<String>,
    /// True once the connection is to carry no further request.
    is_closing: bool,
    /// The time of the first error since the last success.
    failing_since: Option<Instant>,
    /// The time for which a connection to a running cluster may get only errors.
    max_failing_time: Duration,
    /// Buffer for the body of a request.
    body: BytesMut,
}

impl HttpSession {
    /// Creates a session with the member that the settings name.
    pub(super) fn new(api: HttpApi, settings: &SystemSettings, max_body_bytes: usize, setup: Option<usize>) -> Self {
        let mut header_lines = api.header_lines(settings.origin.rsplit('/').next().unwrap_or_default());
        if let Some(user) = user(&settings.own) {
            let credentials = BASE64.encode(format!("{user}:{}", password().unwrap_or_default()));
            header_lines.extend(["Authorization: Basic ", &credentials, "\r\n"]);
        }
        Self {
            header_lines,
            absent_key: settings.is_attached().then(|| settings.absent_key.clone()),
            api,
            setup,
            parser: ResponseParser::new(max_body_bytes),
            open: None,
            is_closing: false,
            failing_since: None,
            max_failing_time: if settings.is_for_upkeep { Duration::ZERO } else { MAX_FAILING_TIME },
            body: BytesMut::new(),
        }
    }
}

impl SystemSession for HttpSession {
    fn request(&mut self, id: u64, request: SystemRequest<'_>, buffers: &mut SessionBuffers) {
        assert!(self.open.is_none(), "a pool gives each connection one request at a time");
        let api = &self.api;
        let spare_value;
        let (purpose, template, key, value) = match (request, self.setup) {
            (SystemRequest::Put(key, value), _) => (Purpose::Put, Some(&api.put), key, value),
            (SystemRequest::Get(key), _) => (Purpose::Get, Some(&api.get), key, &[][..]),
            (SystemRequest::StaleGet(key), _) => (Purpose::StaleGet, api.stale_get.as_ref(), key, &[][..]),
            (SystemRequest::Delete(key), _) => (Purpose::Delete, api.delete.as_ref(), key, &[][..]),
            (SystemRequest::Status, Some(index)) => (Purpose::Setup, api.setup.get(index), "", &[][..]),
            (SystemRequest::Status, None) => match (&api.status, &self.absent_key) {
                (None, Some(key)) => (Purpose::Ping, Some(&api.get), key.as_str(), &[][..]),
                (status, _) => {
                    spare_value = sample_value(0);
                    (Purpose::Status, status.as_ref().or(Some(&api.put)), SPARE_KEY, &spare_value[..])
                }
            },
            _ => (Purpose::Put, None, "", &[][..]),
        };
        let Some(template) = template else {
            return buffers.replies.push((id, SystemReply::Failed(format!("`[http]` has no request {request:?}"))));
        };
        template.write(&self.header_lines, key, value, &mut self.body, &mut buffers.output);
        self.open = Some((id, purpose));
    }

    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        while let Some(response) = self.parser.parse(&mut buffers.input, buffers.is_at_end)? {
            self.is_closing |= response.closes;
            buffers.retry_after = response.retry_after;
            match self.open.take() {
                Some((id, purpose)) => {
                    let reply = self.api.reply(purpose, &response, self.absent_key.is_some());
                    self.failing_since = reply.error().map(|_| self.failing_since.unwrap_or_else(Instant::now));
                    // A load balancer may give a new connection to a member that takes the request.
                    self.is_closing |= self.absent_key.is_some()
                        && purpose != Purpose::Ping
                        && self.failing_since.is_some_and(|since| since.elapsed() >= self.max_failing_time)
                        && response.retry_after.is_none();
                    buffers.replies.push((id, reply));
                }
                // A server may say why it closes an idle connection, as with 408.
                None if response.code >= 400 => return Err(io::ErrorKind::ConnectionAborted.into()),
                None => return Err(malformed("a response to no request", &response.head)),
            }
        }
        Ok(())
    }

    fn is_ready(&self) -> bool {
        !self.is_closing
    }
}

/// A new connection for each error would add to the load of a cluster that fails in part.
const MAX_FAILING_TIME: Duration = Duration::from_millis(100);
/// The key whose writes stand in for the status of a system that has none.
const SPARE_KEY: &str = "quorumbench-status";
