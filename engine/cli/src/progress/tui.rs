//! Full-screen display of a run: the growing latency-throughput curve, and the current point.

use std::collections::VecDeque;
use std::io::{self, IsTerminal, Stderr, stderr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;

use quorumbench_harness::results::PointRecord;
use ratatui::Terminal;
use ratatui::backend::CrosstermBackend;
use ratatui::crossterm::cursor::Show;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};
use ratatui::crossterm::execute;
use ratatui::crossterm::terminal::{EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode, enable_raw_mode};
use rustix::process::{Signal, getpid, kill_process};
use serde::Deserialize;
use serde_json::Value as Json;

use crate::progress::{Status, note};

mod view;

pub(crate) use view::TuiView;

/// Terminal in full-screen mode, until left or dropped.
///
/// `q` and Ctrl-C stop the run as Ctrl-C does elsewhere. The terminal is restored at once, while the run ends.
#[derive(Debug)]
pub(crate) struct Screen {
    terminal: Terminal<CrosstermBackend<Stderr>>,
    view: TuiView,
    /// Messages to print after leaving the full screen.
    lines: VecDeque<String>,
    interrupted: Arc<AtomicBool>,
}

/// True while the terminal is in full-screen mode, so that a panic of any thread can restore it.
static TAKEN: AtomicBool = AtomicBool::new(false);
static HOOK: Once = Once::new();
/// Largest number of messages kept for printing after leaving the full screen.
const MAX_LINES: usize = 10_000;

impl Screen {
    /// Switches the terminal behind standard error to full-screen mode. `interrupted` is set when the run is to end.
    ///
    /// # Errors
    /// If there is no terminal.
    pub(crate) fn enter(interrupted: Arc<AtomicBool>) -> io::Result<Self> {
        if !stderr().is_terminal() || !io::stdin().is_terminal() {
            return Err(io::Error::new(io::ErrorKind::NotConnected, "there is no terminal"));
        }
        HOOK.call_once(|| {
            let before = std::panic::take_hook();
            std::panic::set_hook(Box::new(move |panic| {
                give_back();
                before(panic);
            }));
        });
        TAKEN.store(true, Ordering::SeqCst);
        let terminal = enable_raw_mode()
            .and_then(|()| execute!(stderr(), EnterAlternateScreen))
            .and_then(|()| Terminal::new(CrosstermBackend::new(stderr())));
        let terminal = terminal.inspect_err(|_| give_back())?;
        Ok(Self { terminal, view: TuiView::default(), lines: VecDeque::new(), interrupted })
    }

    /// Shows a message, and keeps it for printing later.
    pub(crate) fn say(&mut self, line: String) {
        self.view.say(line.clone());
        self.lines.push_back(line);
        if self.lines.len() > MAX_LINES {
            self.lines.pop_front();
        }
        if !TAKEN.load(Ordering::SeqCst) {
            self.leave();
        }
    }

    /// Adds a finished point to its curve, if it has commands.
    pub(crate) fn add(&mut self, label: &str, line: &Json) {
        if let Ok(record) = PointRecord::deserialize(line) {
            self.view.add(label, &record);
        }
    }

    /// Draws the run's status and handles keys.
    pub(crate) fn draw(&mut self, status: &Status) {
        if !TAKEN.load(Ordering::SeqCst) {
            return;
        }
        self.view.status(status);
        // Errors of the terminal are ignored: the run continues.
        let drawn = self.terminal.draw(|frame| self.view.render(frame)).and_then(|_| is_told_to_stop());
        if matches!(drawn, Ok(true)) {
            let _ = kill_process(getpid(), Signal::INT);
        }
        if matches!(drawn, Ok(true)) || self.interrupted.load(Ordering::Relaxed) {
            self.leave();
            note("stopping; finished points are kept");
        }
    }

    /// Restores the terminal and prints the kept messages.
    pub(crate) fn leave(&mut self) {
        give_back();
        self.lines.drain(..).for_each(|line| note(&line));
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        self.leave();
    }
}

/// Restores the terminal if it is in full-screen mode.
fn give_back() {
    if TAKEN.swap(false, Ordering::SeqCst) {
        // Errors mean that the terminal is gone, and then there is nothing to restore.
        let _ = disable_raw_mode();
        let _ = execute!(stderr(), LeaveAlternateScreen, Show);
    }
}

fn is_told_to_stop() -> io::Result<bool> {
    while event::poll(Duration::ZERO)? {
        if let Event::Key(key) = event::read()?
            && key.kind == KeyEventKind::Press
            && stops(key.code, key.modifiers)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn stops(code: KeyCode, modifiers: KeyModifiers) -> bool {
    match code {
        KeyCode::Char('q') => modifiers.is_empty(),
        KeyCode::Char('c') => modifiers == KeyModifiers::CONTROL,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn q_and_control_c_stop() {
        assert!(stops(KeyCode::Char('q'), KeyModifiers::NONE) && stops(KeyCode::Char('c'), KeyModifiers::CONTROL));
        assert!(!stops(KeyCode::Char('c'), KeyModifiers::NONE) && !stops(KeyCode::Esc, KeyModifiers::NONE));
    }
}
