//! A scripted server for the tests of sessions.

use std::io;

use quorumbench_config::spec::{DescriptionFile, Spec};

use crate::adapter::{SessionBuffers, System as _, SystemReply, SystemRequest, SystemSession};
use crate::described::commands::sample_settings;
use crate::described::parse::parse;

/// The server's end of a session with a started member, whose password is `SECRET`.
pub(super) struct Peer {
    session: Box<dyn SystemSession>,
    buffers: SessionBuffers,
}

impl Peer {
    /// Opens a session of a wire protocol. `lines` are further lines of its description.
    pub(super) fn new(wire: &str, lines: &str) -> Self {
        let text = format!(
            "name = 'db'\ndurability = 'none'\nstart = ['a', '{{client}}']\nenv.A = '{{secret}}'\nwire = '{wire}'\n{lines}"
        );
        let (description, _) = parse(&DescriptionFile { path: "db.toml".into(), text }).expect("a description");
        let point = Spec::parse("name = 'x'", "x.toml", &[]).expect("a config").points().remove(0);
        let session = description.session(&description.with_defaults(sample_settings(&point)));
        let mut peer = Self { session, buffers: SessionBuffers::default() };
        peer.request(&[]);
        peer
    }

    /// Lets the client send requests, and forgets its earlier output if there are any.
    pub(super) fn request(&mut self, requests: &[SystemRequest<'_>]) {
        self.buffers.output.clear();
        (0..).zip(requests).for_each(|(id, &request)| self.session.request(id, request, &mut self.buffers));
        self.session.exchange(&mut self.buffers).expect("there is no input");
    }

    /// Takes the client's output.
    pub(super) fn sent(&mut self) -> String {
        String::from_utf8_lossy(&self.buffers.output.split()).into()
    }

    /// Sends bytes to the client one at a time, and returns its replies.
    pub(super) fn answer(&mut self, input: &[u8]) -> io::Result<Vec<SystemReply>> {
        for &byte in input {
            self.buffers.input.extend_from_slice(&[byte]);
            self.session.exchange(&mut self.buffers)?;
        }
        Ok(self.buffers.replies.drain(..).map(|(_, reply)| reply).collect())
    }
}
