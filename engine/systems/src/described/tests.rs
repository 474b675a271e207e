//! Tests of the parser of descriptions, and of the commands that they expand to.

use std::path::Path;

use quorumbench_config::spec::{DescriptionFile, Spec, SpecError};

use super::parse::parse;
use crate::adapter::{MemberPlan, SystemSettings};
use crate::described::commands::sample_settings;
use crate::described::description::Description;

const LINES: &str = "name = 'kv'\ndurability = 'fsync'\nstart = ['/bin/sh', '{client}']\n";
const HTTP: &str = "[http]\nput = 'PUT /{key} {value}'\nget = 'GET /{key}'\n";

fn parsed(text: &str) -> Result<Description, SpecError> {
    parse(&DescriptionFile { path: "/descriptions/kv.toml".into(), text: text.into() })
        .map(|(description, _)| description)
}

#[test]
fn each_mistake_is_named_with_its_line_and_a_remedy() {
    let with_http = |line: &str| format!("{LINES}{HTTP}{line}");
    let with = |line: &str| format!("{LINES}{line}");
    for (text, line, message, help) in [
        (with("strat = []"), 4, "`strat` is an unknown key", "did you mean `start`?"),
        (with("put = ''"), 4, "`put` is an unknown key", "below `[http]`"),
        (with_http("settings.a = 1"), 7, "`http.settings` is an unknown key", "above `[http]`"),
        (with("endpoints = 'a:1'"), 4, "`endpoints`", "--set NAME.endpoints="),
        ("name = 'kv'\nuser = 'app'".into(), 2, "members that the run starts", "--set NAME.user="),
        ("name = 'kv'\nsetup = ['a']".into(), 1, "lacks `start`", "./server"),
        (with("join = ['a', '{endpoints}']"), 4, "cannot have the placeholder {endpoints}", "leave it out"),
        (with("wire = 'CQL'"), 4, "`wire` must be", "needs a `driver`"),
        (with("join = ['a', '{peer_prot}']"), 4, "unknown placeholder {peer_prot}", "did you mean {peer_port}?"),
        (with("join = ['a', '{key}']"), 4, "cannot have the placeholder {key}", "leave it out"),
        (with("join = ['a', '{peer17}']"), 4, "unknown placeholder {peer17}", "{peer2} to {peer16}"),
        (with("setup = ['a', ['b']]"), 4, "`setup` must be a list of a program", "no shell"),
        (with("image = ''"), 4, "the name of an image", "postgres:18"),
        (with("join = ['a', '{leader.peer}']"), 4, "unknown placeholder", "{first.peer}"),
        (with("first = [['a'], []]"), 4, "`first` must be a list", "no shell"),
        (with("user = ''"), 4, "the name or the id of a user", "nobody"),
        (with("image = '{id}'"), 4, "cannot have the placeholder {id}", "list"),
        (with("needs.a = { check = ['a'] }"), 4, "lacks `install`", "pip install"),
        (with("overrides.failovers = 'a=1'"), 4, "names no bundled config", "system-failover"),
        (with("driver = ['a', '{driver}', '{peer3}']"), 4, "cannot have the placeholder {peer3}", "use a list"),
        (with("join = 'a b'"), 4, "must be a list", "no shell"),
        (with("driver = ['a', '{driver}', '{client}']"), 4, "cannot have the placeholder {client}", "use a list"),
        (with("driver = ['a']"), 4, "where to listen", "{driver}"),
        (with("settings.batch = 1"), 4, "`settings.batch` is used by no template", "{batch}"),
        (with("lists.all = '{peer}'"), 4, "`lists.all` is used by no template", "{all}"),
        (with("settings.peer = 1"), 4, "the name of another placeholder", "rename"),
        (with("settings.args = 1"), 4, "that systems have already", "rename"),
        (with("settings.a = [1, 2]"), 4, "cannot be a list", "--set"),
        (with("settings.a = 'two words'"), 4, "must have the form of", "into the template"),
        (with("files.'../a' = ''"), 4, "not a file in the member's folder", "relative path"),
        (with("files.'/etc/a' = ''"), 4, "not a file in the member's folder", "relative path"),
        (with("env.A = '{durability}'"), 2, "`durability` is fixed", "leave one out"),
        (with(&format!("env.A = '{}'", "{id}".repeat(1000))), 4, "limit of 1000 placeholders", "fewer"),
        (LINES.replace("durability = 'fsync'", ""), 1, "lacks `durability`", "page-cache"),
        (LINES.replace("'kv'", "'etcd'"), 1, "is taken by the protocol etcd", "another"),
        (LINES.replace("'kv'", "'load'"), 1, "is taken by a key or table", "another"),
        (LINES.replace("{client}", "{peer}"), 3, "where to listen for clients", "{client}"),
        (with_http("").replace(" {value}", ""), 5, "`http.put` lacks {value}", "body"),
        (with_http("").replace("GET /{key}", "GET /"), 6, "`http.get` lacks {key}", "path"),
        (with_http("").replace("GET /", "GET https://a/"), 6, "TLS", "`endpoints`"),
        (with_http("").replace("GET /", "/"), 6, "must be a method", "PUT"),
        (with_http("status = 'GET /'"), 4, "lacks `leads`", "only the leader"),
        (with_http("leads = 'a'"), 7, "`status`, which is missing", "add `status`"),
        (with_http("found = 'value'"), 7, "must have {value} once", "before it"),
        (with_http("error = ''"), 7, "would match every response", "a part of the response"),
        (with_http("headers = [\"A: b\\r\\nC: d\"]"), 7, "is not a header", "one line"),
        (with_http("headers.Content-Length = '1'"), 7, "the run decides", "leave it out"),
    ] {
        let error = parsed(&text).expect_err(&text);
        assert!(error.message.contains(message) && error.help.as_ref().is_some_and(|it| it.contains(help)), "{error}");
        assert_eq!((error.line, &*error.file), (line, "/descriptions/kv.toml"), "{error}");
    }
}

#[test]
fn the_letter_case_of_a_choice_and_the_form_of_headers_are_free() {
    let text = format!("{}{}", LINES.replace("fsync", "Page_Cache"), HTTP.replace("GET", "get"));
    let headers = |form: &str| parsed(&format!("{text}{form}")).expect(form).http().expect("HTTP").headers.clone();
    assert_eq!(headers("headers.Accept = 'a'"), headers("headers = ['Accept: a']"));
}

#[test]
fn members_join_the_first_one_and_restart_with_start() {
    let description = parsed(
        "name = 'kv'
        start = ['/bin/sh', '{number}/{members}', '{client}', '{election_ms}', '{durability}', '{here}']
        join = ['/bin/sh', '{first.peer2_port}', '{others}']
        lists.others = { item = '{id}={peer}', separator = ' ', only_others = true }
        lists.all = '{peer_port}'
        env.PEERS = '{all}'
        files.conf.d = 'id={id}'",
    )
    .expect("a description");
    let point = &Spec::parse("name = 'x'\ncluster.protocol = 'etcd'", "x.toml", &[]).expect("a config").points()[0];
    let settings: SystemSettings = sample_settings(point);
    let folder = tempfile::tempdir().expect("a folder");
    let command = |id, is_first_start| {
        let plan = MemberPlan {
            id,
            cluster: &settings.cluster,
            program: Path::new(""),
            folder: folder.path(),
            is_first_start,
        };
        description.member_launch(&settings, &plan, None).expect("a command")
    };
    let arguments = |id, is_first_start| command(id, is_first_start).command.split_off(1);
    assert_eq!(arguments(0, true), ["1/3", "127.0.0.1:7000", "1000", "fsync", "/descriptions"]);
    assert_eq!(arguments(1, true), ["7002", "0=127.0.0.1:7001 2=127.0.0.1:7021"]);
    assert_eq!(arguments(2, false), ["3/3", "127.0.0.1:7020", "1000", "fsync", "/descriptions"]);
    assert_eq!(std::fs::read_to_string(folder.path().join("conf.d")).expect("it was written"), "id=1");
    assert_eq!(command(0, false).variables, [("PEERS".into(), Some("7001,7011,7021".into()))]);
}

#[test]
fn a_setting_or_a_list_may_have_the_name_of_a_further_port_or_of_the_secret() {
    let own = parsed(&format!("{LINES}settings.peer9 = 1\nlists.secret = '{{peer4}}'\nenv.A = '{{peer9}}{{secret}}'"));
    let own = own.expect("a description");
    assert_eq!((own.peer_ports, own.has_secret), (4, false));
}
