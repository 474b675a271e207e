//! A connection in HTTP/1.1. It has one request open at a time, since servers handle pipelined requests one after another.

use std::io;

use bytes::BytesMut;

use super::encoding::sample_value;
use super::quoting::malformed;
use crate::families::systems::adapter::{SessionBuffers, SystemReply, SystemRequest, SystemSession};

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
    /// True once the server has said that it closes the connection.
    is_closing: bool,
    /// Buffer for the body of a request.
    body: BytesMut,
}

impl HttpSession {
    /// Creates a session with the member at this `HOST:PORT`.
    pub(super) fn new(api: HttpApi, host: &str, max_body_bytes: usize, setup: Option<usize>) -> Self {
        Self {
            header_lines: api.header_lines(host),
            api,
            setup,
            parser: ResponseParser::new(max_body_bytes),
            open: None,
            is_closing: false,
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
            (SystemRequest::Status, Some(index)) => (Purpose::Setup, api.setup.get(index), "", &[][..]),
            (SystemRequest::Status, None) => {
                spare_value = sample_value(0);
                (Purpose::Status, api.status.as_ref().or(Some(&api.put)), SPARE_KEY, &spare_value[..])
            }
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
                Some((id, purpose)) => buffers.replies.push((id, self.api.reply(purpose, &response))),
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

/// The key whose writes stand in for the status of a system that has none.
const SPARE_KEY: &str = "quorumbench-status";
