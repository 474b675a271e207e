//! Names Cargo's profile, for the description of the build in each result.

use std::env;
use std::path::PathBuf;

fn main() {
    // `PROFILE` has only `debug` or `release`. The output folder is in `target/PROFILE/build`.
    let out = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default());
    let profile =
        out.ancestors().find(|folder| folder.ends_with("build")).and_then(|build| build.parent()?.file_name());
    println!("cargo::rustc-env=BUILD_PROFILE={}", profile.unwrap_or_default().display());
    println!("cargo::rerun-if-changed=build.rs");
}
