//! A record of what a session has sent and received, which the messages of a trial quote.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use crate::adapter::{SessionBuffers, SystemRequest, SystemSession};
use crate::described::quoting::quote_message;

/// The beginning of a request, and of all input after it.
#[derive(Default)]
pub(super) struct Transcript {
    request: Vec<u8>,
    response: Vec<u8>,
}

impl Transcript {
    pub(super) fn quote(&self) -> String {
        let response = if self.response.is_empty() { "nothing".into() } else { quote_message(&self.response) };
        if self.request.is_empty() {
            return "no request was sent".into();
        }
        format!("{} got {response}", quote_message(&self.request))
    }
}

/// A session that keeps a transcript of another.
pub(super) struct Recorder {
    session: Box<dyn SystemSession>,
    transcript: Rc<RefCell<Transcript>>,
    /// The input that the session left after the last exchange, which is in the transcript already.
    unread_bytes: usize,
}

impl Recorder {
    pub(super) fn new(session: Box<dyn SystemSession>, transcript: Rc<RefCell<Transcript>>) -> Self {
        Self { session, transcript, unread_bytes: 0 }
    }
}

impl SystemSession for Recorder {
    fn request(&mut self, id: u64, request: SystemRequest<'_>, buffers: &mut SessionBuffers) {
        let start = buffers.output.len();
        self.session.request(id, request, buffers);
        *self.transcript.borrow_mut() = Transcript { request: buffers.output[start..].to_vec(), response: Vec::new() };
    }

    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        let response = &mut self.transcript.borrow_mut().response;
        let room = MAX_TRANSCRIPT_BYTES.saturating_sub(response.len());
        response.extend(buffers.input[self.unread_bytes..].iter().take(room));
        let exchanged = self.session.exchange(buffers);
        self.unread_bytes = buffers.input.len();
        exchanged
    }

    fn is_ready(&self) -> bool {
        self.session.is_ready()
    }
}

const MAX_TRANSCRIPT_BYTES: usize = 8 << 10;
