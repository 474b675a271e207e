//! The page `/metrics` of a member, which has its quota, its size and its version, and needs no login.

use std::fmt::Write as _;
use std::io;

use crate::adapter::{MemberStatus, SessionBuffers, SystemReply, SystemRequest, SystemSession, SystemSettings};
use crate::described::http::response::ResponseParser;

struct MetricsQuestion {
    host: String,
    /// The id of the open request.
    id: Option<u64>,
    parser: ResponseParser,
}

pub(super) fn question(settings: &SystemSettings) -> Box<dyn SystemSession> {
    let host = settings.origin.rsplit('/').next().unwrap_or_default().into();
    Box::new(MetricsQuestion { host, id: None, parser: ResponseParser::new(MAX_PAGE_BYTES) })
}

impl SystemSession for MetricsQuestion {
    fn request(&mut self, id: u64, _: SystemRequest<'_>, buffers: &mut SessionBuffers) {
        let _ = write!(buffers.output, "GET /metrics HTTP/1.1\r\nHost: {}\r\n\r\n", self.host);
        self.id = Some(id);
    }

    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        if let Some(response) = self.parser.parse(&mut buffers.input, buffers.is_at_end)? {
            let status = SystemReply::Status(status_in(&String::from_utf8_lossy(&response.body)));
            buffers.replies.extend(self.id.take().map(|id| (id, status)));
        }
        Ok(())
    }
}

fn status_in(page: &str) -> MemberStatus {
    let mut status = MemberStatus::default();
    for (name, value) in page.lines().filter_map(|line| line.rsplit_once(' ')) {
        // etcd tells a negative quota if it has none.
        let bytes = value.parse::<f64>().ok().filter(|&bytes| bytes > 0.0).map(|bytes| bytes as u64);
        let version =
            name.strip_prefix("etcd_server_version{server_version=\"").and_then(|rest| rest.split('"').next());
        match (name, version) {
            ("etcd_server_quota_backend_bytes", _) => status.quota_bytes = bytes,
            ("etcd_mvcc_db_total_size_in_bytes", _) => status.database_bytes = bytes,
            ("etcd_mvcc_db_total_size_in_use_in_bytes", _) => status.used_bytes = bytes,
            (_, Some(version)) => status.version = version.into(),
            _ => {}
        }
    }
    status
}

const MAX_PAGE_BYTES: usize = 16 << 20;

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    const PAGE: &str = "HTTP/1.0 200 OK\r\n\r\n# HELP etcd_server_quota_backend_bytes 1\netcd_mvcc_db_total_size_in_bytes 20480\n\
                        etcd_server_quota_backend_bytes 8.388608e+06\netcd_server_version{server_version=\"3.5.30\"} 1\n";

    fn replies_to(page: &[u8], step: usize) -> Vec<(u64, SystemReply)> {
        let mut question =
            MetricsQuestion { host: "a:1".into(), id: None, parser: ResponseParser::new(MAX_PAGE_BYTES) };
        let mut buffers = SessionBuffers::default();
        question.request(7, SystemRequest::Status, &mut buffers);
        for part in page.chunks(step).chain([&[][..]]) {
            buffers.input.extend_from_slice(part);
            buffers.is_at_end = part.is_empty();
            let _ = question.exchange(&mut buffers);
        }
        buffers.replies
    }

    #[test]
    fn the_limits_are_read_however_the_page_arrives() {
        let (database_bytes, quota_bytes) = (Some(20_480), Some(8 << 20));
        let status = MemberStatus { database_bytes, quota_bytes, version: "3.5.30".into(), ..MemberStatus::default() };
        for step in [1, 7, PAGE.len()] {
            assert_eq!(replies_to(PAGE.as_bytes(), step), [(7, SystemReply::Status(status.clone()))]);
        }
    }

    #[test]
    fn a_damaged_page_gives_at_most_one_reply() {
        let mut prng = Prng::new(1);
        for _ in 0..2000 {
            let mut page = PAGE.as_bytes().to_vec();
            (0..3).for_each(|_| page[prng.below(PAGE.len() as u64) as usize] = prng.below(256) as u8);
            assert!(replies_to(&page, 1 + prng.below(50) as usize).len() <= 1);
        }
    }
}
