//! The keys of `[text]`, and the settings that editing cannot have.

use std::path::PathBuf;

use quorumbench_config::spec::checks::conflict::{Conflict, excluded};
use quorumbench_config::spec::keys::condition::Allows::Name;
use quorumbench_config::spec::keys::key::{Key, axis, table};
use quorumbench_config::spec::keys::{MACHINE, PAYLOAD, PROTOCOL};
use quorumbench_config::spec::{Kind, MachineName, Placement, Point};

use super::editors::EditorName;
use super::trace;

table! {
    Key::of_family;
    "text" {
        /// the CRDT that holds the text
        EDITOR = axis("editor", Kind::Choice(EditorName::CHOICES), "rga").when(&MACHINE, Name(MachineName::Text.name()));
        /// the file of recorded edits that each replica types, as JSON or gzipped; auto for a seeded typist
        TRACE = axis("trace", Kind::Folder, "auto").given().when(&MACHINE, Name(MachineName::Text.name()));
    }
}

pub(super) fn is_editing(point: &Point) -> bool {
    point.cluster.machine == MachineName::Text && point.cluster.protocol.orders()
}

pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    let protocol = Some(point.cluster.protocol).filter(|_| is_editing(point))?;
    let text = format!("{MACHINE} \"{}\"", MachineName::Text);
    if !protocol.merges() || protocol.is_coordinated() {
        return Some(Conflict {
            keys: [&PROTOCOL, &MACHINE],
            message: format!(
                "{text} with {PROTOCOL} \"{protocol}\": editors apply edits locally, and merge them later"
            ),
            help: "use \"crdt-store\" or \"gossip-store\"".into(),
        });
    }
    excluded(point, &[&PAYLOAD], &MACHINE, &format!("{text}, whose edits come from a typist or from {TRACE}"))
}

/// Refuses an editor that this build lacks, and a trace that cannot be replayed.
pub(super) fn preflight(point: &Point) -> Result<(), String> {
    let editor: EditorName = point.get(&EDITOR);
    if is_editing(point) && editor.adapter().is_none() {
        return Err(format!(
            "{editor} is not in this build: get it with `cargo install --path engine --features editors`, in the repository, \
             or leave it out with `--set editor=rga`"
        ));
    }
    match point.get::<Option<PathBuf>>(&TRACE) {
        Some(_) if point.cluster.placement == Placement::Hosts => {
            Err(format!("{TRACE} is a file of this machine, and is not sent to hosts; leave it out to use the typist"))
        }
        Some(path) => trace::load(&path).map(drop).map_err(|why| format!("{TRACE} {}: {why}", path.display())),
        None => Ok(()),
    }
}
