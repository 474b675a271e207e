//! A tab of Chromium, driven by its developer tools' protocol: JSON over two pipes, with a zero after each message.

use std::env;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use serde_json::{Value as Json, json};
use tempfile::TempDir;

use super::desk::PATIENCE;

/// The only tab of a browser, which ends with it.
pub struct Tab {
    /// The events that came before the last answer.
    pub events: Vec<Json>,
    browser: Child,
    messages: Receiver<Json>,
    session: Option<Json>,
    calls: u64,
    _profile: TempDir,
}

impl Tab {
    pub fn open(url: &str) -> Self {
        let profile = tempfile::tempdir().expect("a temporary folder");
        let mut command = Command::new("sh");
        command.args(["-c", r#"exec "$0" "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1"#]).arg(chromium());
        command.args(FLAGS).arg(format!("--user-data-dir={}", profile.path().display()));
        let mut browser = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a shell");
        let output = BufReader::new(browser.stdout.take().expect("piped"));
        let mut parsed = output.split(0).map_while(|bytes| serde_json::from_slice(&bytes.ok()?).ok());
        let (sender, messages) = channel();
        thread::spawn(move || parsed.try_for_each(|message| sender.send(message)));

        let mut tab = Self { events: Vec::new(), browser, messages, session: None, calls: 0, _profile: profile };
        let target = tab.call("Target.createTarget", &json!({"url": "about:blank"}));
        let attached = tab.call("Target.attachToTarget", &json!({"targetId": target["targetId"], "flatten": true}));
        tab.session = Some(attached["sessionId"].clone());
        for method in ["Page.enable", "Log.enable", "Runtime.enable", "Network.enable"] {
            tab.call(method, &json!({}));
        }
        tab.call("Page.setLifecycleEventsEnabled", &json!({"enabled": true}));
        let loader = tab.call("Page.navigate", &json!({"url": url}))["loaderId"].take();
        while !tab.events.iter().any(|event| event["params"]["name"] == "load" && event["params"]["loaderId"] == loader)
        {
            tab.events.push(tab.messages.recv_timeout(PATIENCE).expect("the page loads"));
        }
        tab
    }

    /// Waits until the browser has written a download.
    pub fn wait_for_download(&mut self) {
        let is_completed =
            |event: &Json| event["method"] == "Page.downloadProgress" && event["params"]["state"] == "completed";
        while !self.events.iter().any(is_completed) {
            self.events.push(self.messages.recv_timeout(PATIENCE).expect("the download ends"));
        }
        self.events.retain(|event| !is_completed(event));
    }

    /// Calls a method, and returns its result.
    pub fn call(&mut self, method: &str, params: &Json) -> Json {
        self.calls += 1;
        let mut call = json!({"id": self.calls, "method": method, "params": params});
        if let Some(session) = &self.session {
            call["sessionId"] = session.clone();
        }
        self.browser.stdin.as_ref().expect("piped").write_all(format!("{call}\0").as_bytes()).expect("Chromium runs");
        loop {
            let mut message = self.messages.recv_timeout(PATIENCE).expect("Chromium answers");
            if message["id"] == self.calls {
                assert!(message["error"].is_null(), "{method}: {message}");
                return message["result"].take();
            }
            self.events.push(message);
        }
    }
}

impl Drop for Tab {
    fn drop(&mut self) {
        let _ = self.browser.kill();
        let _ = self.browser.wait();
    }
}

/// Finds Chromium by the variable `CHROMIUM`, or by its name in `PATH`.
fn chromium() -> PathBuf {
    let named = env::var_os("CHROMIUM").map(PathBuf::from);
    let folders = env::var_os("PATH").unwrap_or_default();
    let found = || {
        let names = ["chromium", "chromium-browser", "google-chrome", "google-chrome-stable"];
        let all = env::split_paths(&folders).flat_map(|folder| names.map(|name| folder.join(name)));
        all.into_iter().find(|path| path.is_file())
    };
    let path = named.or_else(found);
    path.filter(|path| path.is_file()).expect(
        "these tests look at pages in Chromium, and there is none: `apt-get install chromium`, or set CHROMIUM to the program",
    )
}

const FLAGS: &[&str] = &[
    "--headless",
    "--remote-debugging-pipe",
    "--window-size=1400,1000",
    "--force-color-profile=srgb",
    "--no-first-run",
    "--password-store=basic",
    "--disable-extensions",
    "--disable-gpu",
    // Pages are files, and the browser has no business on the network.
    "--disable-background-networking",
    "--host-resolver-rules=MAP * ~NOTFOUND",
    "--no-proxy-server",
    // Containers seldom have the privileges for a sandbox, or much shared memory.
    "--no-sandbox",
    "--disable-dev-shm-usage",
];
