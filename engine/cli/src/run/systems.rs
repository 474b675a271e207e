//! Option `--system`: adds the systems that files describe. Nothing else does, so no config or stored run can run a description.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::Args;
use quorumbench_config::bundled;
use quorumbench_config::spec::{DescriptionFile, ProtocolName, Spec, names_protocol, stored_description};
use quorumbench_config::text::console::{CommandError, note};
use quorumbench_config::text::shell_word;
use quorumbench_harness::runner::finished::RunError;
use quorumbench_harness::runner::job::Experiment;
use quorumbench_harness::runner::observer::Observer;
use quorumbench_systems as systems;

use super::hosts::run_of;
use super::sweep::with_logs;

/// Option `--system`.
#[derive(Debug, Args)]
pub(crate) struct SystemArgs {
    /// Adds the system that this TOML file describes, whose commands a run executes; or a bundled one: postgres, mongodb, valkey,
    /// valkey-cluster or consul. It replaces the protocols of a config that does not name it. May be given several times
    #[arg(long, value_name = "FILE")]
    system: Vec<PathBuf>,
    /// The systems by their names, once they are registered.
    #[arg(skip)]
    files: Vec<(String, DescriptionFile)>,
    /// The systems and configs whose overrides a note has named.
    #[arg(skip)]
    told: Mutex<BTreeSet<(String, &'static str)>>,
}

impl SystemArgs {
    /// Adds the systems to the protocols. No config may have been read.
    pub(crate) fn register(&mut self) -> Result<(), CommandError> {
        for path in &self.system {
            let file = DescriptionFile::read(path).map_err(CommandError::usage)?;
            let copy = path.join(&file.path).with_extension("toml");
            if file.bundled().is_some() && copy.is_file() {
                note(&format!(
                    "note: this is the bundled {}; for your copy, use --system {}",
                    path.display(),
                    copy.display()
                ));
            }
            self.files.push((file.register().map_err(CommandError::usage)?.into(), file));
        }
        Ok(())
    }

    /// Returns the descriptions as results store them.
    pub(crate) fn files(&self) -> Vec<(String, DescriptionFile)> {
        self.files.iter().map(|(name, file)| (name.clone(), stored(file))).collect()
    }

    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        self.system.clone()
    }

    /// Returns the paths of the descriptions, with `base` in place of the one that has its name.
    pub(super) fn with_base(&self, base: Option<&Path>) -> Result<Vec<PathBuf>, CommandError> {
        let mut paths = self.paths();
        let Some(base) = base else { return Ok(paths) };
        let name = DescriptionFile::read(base).and_then(|file| file.name()).map_err(CommandError::usage)?;
        let Some(index) = self.files.iter().position(|(each, _)| *each == name) else {
            return Err(CommandError::usage(format!(
                "--base-system {} describes {name}, which no --system does; give both builds the same name",
                base.display()
            )));
        };
        base.clone_into(&mut paths[index]);
        Ok(paths)
    }

    /// Makes the systems the protocols of a config that names none of them, and adds their own overrides. The user's come later, and so take precedence.
    pub(crate) fn and(&self, config: &Path, mut overrides: Vec<String>) -> Vec<String> {
        let names: Vec<&str> = self.files.iter().map(|(name, _)| name.as_str()).collect();
        if let Some(bundled) = bundled::substitute(config) {
            let key_of =
                |set: &str| set.split('=').next().and_then(|key| key.trim().rsplit('.').next()).map(str::to_owned);
            let given: Vec<_> = overrides.iter().map(|set| key_of(set)).collect();
            for (name, file) in self.files.iter().rev() {
                let own = systems::described_overrides(name, bundled.name());
                let kept: Vec<&str> =
                    own.iter().map(String::as_str).filter(|set| !given.contains(&key_of(set))).collect();
                if !kept.is_empty() && self.told.lock().expect("no panic").insert((name.clone(), bundled.name())) {
                    note(&format!("note: `overrides` in {} adds --set {}", file.path.display(), kept.join(" --set ")));
                }
                overrides.splice(..0, own.iter().cloned());
            }
        }
        if !names.is_empty() && !bundled::read(config).is_ok_and(|text| names_protocol(&text, &names)) {
            overrides.insert(0, format!("cluster.protocol={names:?}"));
        }
        overrides
    }

    /// Refuses a description that none of the configs would measure.
    pub(crate) fn check_used(&self, specs: &[Spec]) -> Result<(), String> {
        for ((name, _), path) in self.files.iter().zip(&self.system) {
            // With --point, each turn of an interleaved run measures only one of the systems.
            if !specs.iter().flat_map(|spec| spec.whole().points()).any(|point| point.cluster.protocol.name() == name) {
                return Err(format!(
                    "--system {} describes {name}, which is not in `cluster.protocol`; add it there, or leave the option out",
                    path.display()
                ));
            }
        }
        Ok(())
    }
}

/// Returns the options that add this process's described systems to another command, each after a space.
pub(crate) fn options() -> String {
    let mut options = String::new();
    for file in ProtocolName::all().iter().filter_map(|protocol| protocol.description_file()) {
        options.push_str(" --system ");
        options.push_str(&shell_word(&file.path.display().to_string()));
    }
    options
}

/// Returns the copy of a description that results keep.
pub(super) fn stored(file: &DescriptionFile) -> DescriptionFile {
    DescriptionFile { path: file.path.clone(), text: stored_description(&file.text) }
}

/// Says why a stored run cannot go on with the descriptions of `--system`; `None` if one matches the stored `copy`.
pub(crate) fn mismatch(name: &str, copy: &DescriptionFile) -> Option<String> {
    match ProtocolName::named(name).and_then(ProtocolName::description_file) {
        Some(file) if stored(file).text == stored(copy).text => None,
        Some(file) => Some(format!(
            "{} differs from the description of {name} that it was begun with; undo the change, or begin anew",
            file.path.display()
        )),
        None => Some(format!(
            "it measures the described system {name}; add --system {}",
            shell_word(&copy.path.display().to_string())
        )),
    }
}

/// Runs the first trial of each described system, so that a wrong description fails before the run has a folder. Only the logs of such
/// a failure stay in the folder `out`.
pub(super) fn run_trials(
    Experiment { spec, out, .. }: &Experiment<'_>,
    interrupted: &AtomicBool,
    observer: &mut dyn Observer,
) -> Result<(), RunError> {
    let (had_folder, mut names) = (out.exists(), BTreeSet::new());
    let mut points = with_logs(spec.points(), out);
    points.retain(|point| {
        point.cluster.protocol.description_file().is_some() && names.insert(point.cluster.protocol.name())
    });
    systems::keep_logs_in(out);
    let tried = points.iter().try_for_each(|point| {
        systems::run_trial(point, run_of(spec, point), &mut || {
            observer.system_trial(point.cluster.protocol.name());
            !interrupted.load(Ordering::Relaxed)
        })
    });
    if tried.is_err() && !had_folder {
        let _ = std::fs::remove_dir(out);
    }
    tried.map_err(|source| RunError::of_point("", source))
}
