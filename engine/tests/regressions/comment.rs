//! The action's comment on a pull request, against a mock of GitHub's REST API for issue comments.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};

use serde_json::{Value as Json, json};

use crate::support::desk::{Desk, Said};
use crate::support::repository::root;

/// The comments of pull request 7, as <https://docs.github.com/en/rest/issues/comments> describes them. The token `job` is a
/// workflow's, `ann` a user's, and `fork` can only read.
#[derive(Default)]
struct GitHub {
    comments: Vec<Json>,
}

impl GitHub {
    fn respond(&mut self, method: &str, target: &str, token: &str, sent: &Json) -> (u16, Json) {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let number = |name: &str| query.split('&').find_map(|it| it.strip_prefix(name)?.parse::<usize>().ok());
        let id = path.strip_prefix("/repos/o/r/issues/comments/").and_then(|id| id.parse::<usize>().ok());
        match (method, path, id) {
            _ if !["job", "ann", "fork"].contains(&token) => (401, json!({"message": "Bad credentials"})),
            ("GET", "/user", _) if token == "ann" => (200, json!({"login": "ann"})),
            ("GET", "/repos/o/r/issues/7/comments", _) => {
                let mut pages = self.comments.chunks(number("per_page=").unwrap_or(30).min(100));
                (200, json!(pages.nth(number("page=").unwrap_or(1) - 1).unwrap_or_default()))
            }
            _ if path == "/user" || token == "fork" => {
                (403, json!({"message": "Resource not accessible by integration"}))
            }
            _ if sent["body"].as_str().is_none_or(|body| body.chars().count() > 65_536) => (422, json!({})),
            ("POST", "/repos/o/r/issues/7/comments", _) => {
                let (login, kind) = if token == "ann" { ("ann", "User") } else { ("github-actions[bot]", "Bot") };
                self.add(&sent["body"], login, kind);
                (201, json!(self.comments.last()))
            }
            ("PATCH", _, Some(id)) => {
                self.comments[id]["body"] = sent["body"].clone();
                (200, self.comments[id].clone())
            }
            _ => (404, json!({"message": "Not Found"})),
        }
    }

    fn add(&mut self, body: &Json, login: &str, kind: &str) {
        self.comments.push(json!({"id": self.comments.len(), "body": body, "user": {"login": login, "type": kind}}));
    }

    /// Answers one request. Returns false for a connection without any.
    fn serve(&mut self, mut stream: &TcpStream) -> bool {
        let mut reader = BufReader::new(stream);
        let head: Vec<String> = reader.by_ref().lines().map_while(Result::ok).take_while(|it| !it.is_empty()).collect();
        let Some(request) = head.first().map(|line| line.split(' ').collect::<Vec<_>>()) else { return false };
        let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
        let mut sent = vec![0; header("Content-Length: ").parse().unwrap_or(0)];
        reader.read_exact(&mut sent).expect("a body");
        let sent = serde_json::from_slice(&sent).unwrap_or_default();
        let (status, body) = self.respond(request[0], request[1], header("Authorization: Bearer "), &sent);
        let body = body.to_string();
        write!(stream, "HTTP/1.1 {status} X\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}", body.len())
            .is_ok()
    }

    /// Runs the script for the job with this key.
    fn comment(&mut self, token: &str, key: &str, summary: &str) -> Said {
        let (desk, listener) = (Desk::new(""), TcpListener::bind("127.0.0.1:0").expect("a port"));
        let address = listener.local_addr().expect("an address");
        fs::write(desk.path("summary"), summary).expect("written");
        let mut script = Command::new("python3");
        script.arg(root().join("scripts/comment.py")).arg(desk.path("summary")).stdin(Stdio::null());
        script.env("GITHUB_API_URL", format!("http://{address}")).envs([
            ("no_proxy", "*"),
            ("GITHUB_SERVER_URL", "https://github.example"),
            ("GITHUB_REPOSITORY", "o/r"),
            ("GITHUB_RUN_ID", "1"),
            ("PULL_REQUEST", "7"),
            ("COMMIT", "abc"),
            ("TOKEN", token),
            ("KEY", key),
        ]);
        std::thread::scope(|scope| {
            scope.spawn(|| while self.serve(&listener.accept().expect("a connection").0) {});
            let output = script.output();
            TcpStream::connect(address).expect("the mock listens");
            Said::from(output.expect("python3 runs"))
        })
    }

    fn having(&self, text: &str) -> Vec<usize> {
        (0..self.comments.len()).filter(|&id| self.comments[id]["body"].to_string().contains(text)).collect()
    }
}

#[test]
#[ignore = "long"]
fn each_job_keeps_one_comment_of_its_own_up_to_date() {
    let mut github = GitHub::default();
    (0..130).for_each(|_| github.add(&json!("looks good"), "bob", "User"));
    assert_eq!(github.comment("job", "a", "first").out, "");
    // Somebody copies the comment with its marker, into an earlier one.
    github.comments[3]["body"] = github.comments[130]["body"].clone();
    for (token, key, summary) in [("job", "b", "other job"), ("ann", "a", "by a user"), ("job", "a", "second \"\u{e9}")]
    {
        assert_eq!(github.comment(token, key, summary).out, "");
    }
    assert_eq!(
        ["first", "second", "other job", "by a user"].map(|text| github.having(text)),
        [[3], [130], [131], [132]]
    );
    github.comment("ann", "a", &"a long row\n".repeat(10_000));
    github.comment("job", "a", "");
    assert_eq!(["has the rest", "no result"].map(|text| github.having(text)), [[132], [130]]);
    assert_eq!(github.comments.len(), 133);
}

#[test]
#[ignore = "long"]
fn a_token_that_cannot_write_warns_and_leaves_the_verdict_to_the_job() {
    let mut github = GitHub::default();
    for token in ["fork", "expired"] {
        let said = github.comment(token, "a", "text");
        assert!(said.code == Some(0) && said.out.starts_with("::warning::") && !said.out.contains(token), "{said:?}");
    }
    assert!(github.comments.is_empty());
}
