//! The description of protocols from elsewhere in a manifest.

use quorumbench_config::spec::{DescriptionFile, Point, ProtocolName};
use quorumbench_config::text::{program, shell_word};
use quorumbench_systems::upgrade;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::systems::{mismatch, stored};

/// Adds the protocols from elsewhere that these points run to a manifest.
pub(super) fn add_guests(manifest: &mut Json, points: &[Point]) {
    for protocol in points.iter().map(|point| point.cluster.protocol).filter(|protocol| protocol.is_guest()) {
        manifest["protocols"][protocol.name()] = described_guest(protocol);
    }
}

/// Returns a line for each protocol of a manifest that this program has in another version.
pub(super) fn other_versions(manifest: &Json) -> Vec<String> {
    let other = |(name, then): (&str, &str)| {
        let now = version_of(ProtocolName::named(name)?)?;
        (now != then).then(|| format!("{name}: {then}, and now {now}"))
    };
    versions(manifest).filter_map(other).collect()
}

/// Names the program or the description that has a protocol of a manifest, if this one lacks it.
pub(super) fn foreign(manifest: &Json) -> Option<String> {
    let protocols = manifest["protocols"].as_object().into_iter().flatten();
    let mut described =
        protocols.filter_map(|(name, about)| Some((name, DescriptionFile::deserialize(&about["description"]).ok()?)));
    if let Some(why) = described.find_map(|(name, copy)| mismatch(name, &copy)) {
        return Some(why);
    }
    let mut protocols = manifest["protocols"].as_object().into_iter().flatten();
    if let Some(copy) = protocols.find_map(|(_, about)| DescriptionFile::deserialize(&about["upgrade"]).ok())
        && upgrade::loaded().is_none_or(|file| stored(file).text != copy.text)
    {
        return Some(format!(
            "it upgrades to another description; add --to {}, as it was",
            shell_word(&copy.path.display().to_string())
        ));
    }
    let (name, version) = versions(manifest).find(|(name, _)| ProtocolName::named(name).is_none())?;
    Some(format!("its protocol {name} is part of {version}; resume it with that program"))
}

/// Returns the protocols of a manifest, each with its program or library.
fn versions(manifest: &Json) -> impl Iterator<Item = (&str, &str)> {
    let protocols = manifest["protocols"].as_object().into_iter().flatten();
    protocols.filter_map(|(name, about)| Some((name.as_str(), about["version"].as_str()?)))
}

fn version_of(protocol: ProtocolName) -> Option<String> {
    if protocol.description_file().is_some() {
        return None;
    }
    let of_program = program::guest().map(|(name, version)| format!("{name} {version}"));
    protocol.info().version.map(str::to_owned).or(of_program)
}

/// Describes a protocol from elsewhere, so that a build without it can report the run.
fn described_guest(protocol: ProtocolName) -> Json {
    let info = protocol.info();
    let mut about = json!({
        "purpose": info.purpose,
        "version": version_of(protocol),
        "differences": info.differences,
        "features": info.features.iter().map(|feature| feature.name()).collect::<Vec<_>>(),
    });
    if let Some(file) = protocol.description_file() {
        about["description"] = json!(stored(file));
        upgrade::loaded().into_iter().for_each(|file| about["upgrade"] = json!(stored(file)));
    }
    about
}
