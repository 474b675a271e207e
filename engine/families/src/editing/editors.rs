//! The editors: our own, and libraries behind cargo features. Every build knows their names.

use quorumbench_config::spec::settings::names::choices;
use quorumbench_protocols::crdt::{Editor, Rga};

quorumbench_protocols::names! {
    /// A text CRDT.
    EditorName {
        Rga = "rga": "a replicated growable array, built in",
        Yrs = "yrs": "library: yrs, the Rust port of Yjs; needs the feature editors",
        Loro = "loro": "library: loro; needs the feature editors",
        Automerge = "automerge": "library: automerge; needs the feature editors",
    }
}

choices!(EditorName);

/// An editor of this build.
#[derive(Clone, Copy, Debug)]
pub(super) struct Adapter {
    pub(super) new: fn(u32, &str) -> Box<dyn Editor>,
    /// The crate and version of a library.
    pub(super) version: Option<&'static str>,
}

macro_rules! library {
    ($feature:literal, $adapter:ident) => {{
        #[cfg(feature = $feature)]
        let adapter = Some(Adapter::of::<quorumbench_editors::$adapter>(Some(quorumbench_editors::$adapter::VERSION)));
        #[cfg(not(feature = $feature))]
        let adapter = None;
        adapter
    }};
}

impl EditorName {
    /// Returns `None` for a library that this build lacks.
    pub(super) fn adapter(self) -> Option<Adapter> {
        let libraries = [library!("yrs", YrsText), library!("loro", LoroText), library!("automerge", AutomergeText)];
        (self as usize).checked_sub(1).map_or(Some(Adapter::of::<Rga>(None)), |index| libraries[index])
    }
}

impl Adapter {
    fn of<E: Editor + 'static>(version: Option<&'static str>) -> Self {
        Self { new: |author, template| Box::new(E::new(author, template)), version }
    }
}
