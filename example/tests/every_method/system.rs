//! An adapter with every method of `System` and `SystemSession`, for the server of `tiny-store`.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::io;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use quorumbench::protocols::SettingError;
use quorumbench::systems::{
    MemberPlan, MemberPorts, MemberStatus, SessionBuffers, System, SystemReply, SystemRequest, SystemSession,
    SystemSettings,
};

pub(crate) const NO_ARGUMENTS: &str = "must be empty for this server";

#[derive(Debug)]
pub(crate) struct Store;

#[deny(clippy::missing_trait_methods)]
impl System for Store {
    fn program(&self, _: &SystemSettings) -> Result<PathBuf, String> {
        Ok(env!("CARGO_BIN_EXE_tiny-store").into())
    }

    fn command(&self, _: &SystemSettings, member: &MemberPlan<'_>) -> io::Result<Command> {
        let MemberPorts { client, .. } = member.cluster[member.id];
        let mut command = Command::new(member.program);
        command.arg("serve").arg(client.to_string());
        Ok(command)
    }

    fn session(&self, _: &SystemSettings) -> Box<dyn SystemSession> {
        Box::<Session>::default()
    }

    fn status_session(&self, settings: &SystemSettings) -> Box<dyn SystemSession> {
        self.session(settings)
    }

    fn accepts(&self, settings: &SystemSettings) -> Result<(), SettingError> {
        if settings.args.is_empty() { Ok(()) } else { Err(SettingError::new("args", NO_ARGUMENTS)) }
    }
}

#[derive(Default)]
struct Session {
    /// The ids of the open requests.
    open: VecDeque<u64>,
}

#[deny(clippy::missing_trait_methods)]
impl SystemSession for Session {
    fn request(&mut self, id: u64, request: SystemRequest<'_>, buffers: &mut SessionBuffers) {
        let _ = match request {
            SystemRequest::Put(key, value) => {
                let _ = write!(buffers.output, "put {key} ");
                value.iter().for_each(|byte| _ = write!(buffers.output, "{byte:02x}"));
                writeln!(buffers.output)
            }
            SystemRequest::Get(key) | SystemRequest::StaleGet(key) => writeln!(buffers.output, "get {key}"),
            SystemRequest::Status => writeln!(buffers.output, "status"),
            _ => return buffers.replies.push((id, SystemReply::Failed(format!("it takes no {request:?}")))),
        };
        self.open.push_back(id);
    }

    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        while let Some(end) = buffers.input.iter().position(|&byte| byte == b'\n') {
            let reply = match buffers.input.split_to(end + 1).trim_ascii_end() {
                b"done" => SystemReply::Done,
                b"absent" => SystemReply::Value(None),
                b"leading" => {
                    let mut status = MemberStatus::default();
                    (status.serves, status.leads) = (true, true);
                    SystemReply::Status(status)
                }
                digits => {
                    let byte = |pair| u8::from_str_radix(&String::from_utf8_lossy(pair), 16).map_err(io::Error::other);
                    SystemReply::Value(Some(digits.chunks(2).map(byte).collect::<io::Result<_>>()?))
                }
            };
            buffers.replies.extend(self.open.pop_front().map(|id| (id, reply)));
        }
        Ok(())
    }

    fn is_ready(&self) -> bool {
        true
    }

    fn max_open(&self) -> Option<usize> {
        None
    }

    fn gives_up_after(&mut self, silence: Duration) -> bool {
        silence > Duration::from_secs(45)
    }

    fn close(&mut self, _: &mut SessionBuffers) {
        self.open.clear();
    }
}
