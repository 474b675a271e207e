//! The trial of a running cluster: it writes, reads and deletes one key, and pauses nothing.

use std::io::{self, ErrorKind};
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Instant;

use super::{APPLY_PATIENCE, Exchange, RETRY_PAUSE, Trial};
use crate::adapter::{SystemReply, SystemRequest};
use crate::described::encoding::key_text;

impl Trial<'_> {
    pub(in super::super) fn try_endpoints(&mut self) -> io::Result<()> {
        let service = self.cluster.service.clone();
        let (system, key) = (service.point.cluster.protocol, service.layout.trial_path());
        // Deleting an absent key changes nothing, and shows whether a write could be made and undone.
        self.ask(SystemRequest::Delete(&key)).map_err(|error| {
            io::Error::other(if error.kind() == ErrorKind::PermissionDenied {
                format!("the run could not delete its keys, so it has written none: {error}")
            } else {
                format!(
                    "no endpoint takes writes: {error}; check that `{system}.endpoints` has the leader, and not only read-only replicas"
                )
            })
        })?;
        self.cluster.upkeep(self.goes_on).create_table()?;
        service.has_keys.store(true, Ordering::Relaxed);
        self.write_and_read(&key, &service.settings.absent_key)?;
        let deleted = self.ask(SystemRequest::Delete(&key))?.quote;
        let began = Instant::now();
        loop {
            match self.ask(SystemRequest::Get(&key))? {
                Exchange { reply: SystemReply::Value(None), .. } => return Ok(()),
                _ if began.elapsed() < APPLY_PATIENCE => thread::sleep(RETRY_PAUSE),
                Exchange { quote, .. } => {
                    return Err(io::Error::other(format!(
                        "`delete` has no effect, so the run writes no more; correct it, and remove the key {} by hand\n  \
                         {deleted}\n  {quote}",
                        key_text(&key)
                    )));
                }
            }
        }
    }
}
