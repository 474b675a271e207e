//! HTML page: a single file with the document, styles and scripts, and a policy that forbids network access.

use askama::Template;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};

use super::document::ReportDocument;
use super::layout::PageLayout;

/// uPlot 1.6.32, by Leon Sorokin, under the MIT licence. `assets/vendor/` has the licence and the files' checksums.
const LIBRARY: &str = include_str!("assets/vendor/uPlot.iife.min.js");
const LIBRARY_STYLE: &str = include_str!("assets/vendor/uPlot.min.css");
/// The page's own scripts, which share one scope.
const SCRIPT: &str = concat!(
    "(() => {\n\"use strict\";\n",
    include_str!("assets/numbers.js"),
    include_str!("assets/address.js"),
    include_str!("assets/sheet.js"),
    include_str!("assets/axis.js"),
    include_str!("assets/plane.js"),
    include_str!("assets/image.js"),
    include_str!("assets/save.js"),
    include_str!("assets/chart.js"),
    include_str!("assets/plot.js"),
    include_str!("assets/parts.js"),
    include_str!("assets/stacks.js"),
    include_str!("assets/app.js"),
    "})();"
);
const STYLE: &str = include_str!("assets/style.css");

#[derive(Template)]
#[template(path = "page.html")]
struct Page<'a> {
    policy: String,
    version: &'a str,
    title: &'a str,
    library_style: &'a str,
    style: &'a str,
    document: String,
    layout: String,
    library: &'a str,
    script: &'a str,
}

/// Renders a document as an HTML page.
pub(super) fn html(document: &ReportDocument, layout: &PageLayout) -> String {
    let page = Page {
        policy: policy(),
        version: env!("CARGO_PKG_VERSION"),
        title: &document.title,
        library_style: LIBRARY_STYLE,
        style: STYLE,
        document: inline(&serde_json::to_string(document).expect("all keys of a report are strings")),
        layout: serde_json::to_string(layout).expect("all keys of a layout are strings"),
        library: LIBRARY,
        script: SCRIPT,
    };
    page.render().expect("writing to a String cannot fail")
}

/// Returns a content security policy that loads nothing, and runs only the scripts and styles of this program.
fn policy() -> String {
    let hashes =
        |texts: [&str; 2]| texts.map(|text| format!("'sha256-{}'", STANDARD.encode(Sha256::digest(text)))).join(" ");
    let (scripts, styles) = (hashes([LIBRARY, SCRIPT]), hashes([LIBRARY_STYLE, STYLE]));
    format!("default-src 'none'; script-src {scripts}; style-src {styles}; base-uri 'none'; form-action 'none'")
}

/// Escapes JSON so that no text in it can end the script element: HTML has no escapes there, but JSON has.
fn inline(json: &str) -> String {
    json.replace('<', "\\u003c")
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;

    #[test]
    fn nothing_inside_ends_its_element() {
        for script in [LIBRARY, SCRIPT] {
            assert!(!script.contains("</script") && !script.contains("<!--"));
        }
        for style in [LIBRARY_STYLE, STYLE] {
            assert!(!style.contains("</style"));
        }
        assert_eq!(inline("[\"</script>\"]"), "[\"\\u003c/script>\"]");
    }

    #[test]
    fn the_library_is_what_was_published() {
        let files: [(&str, &[u8]); 3] = [
            ("LICENSE", include_bytes!("assets/vendor/LICENSE")),
            ("uPlot.iife.min.js", LIBRARY.as_bytes()),
            ("uPlot.min.css", LIBRARY_STYLE.as_bytes()),
        ];
        let mut sums = String::new();
        for (name, bytes) in files {
            for byte in Sha256::digest(bytes) {
                let _ = write!(sums, "{byte:02x}");
            }
            let _ = writeln!(sums, "  {name}");
        }
        assert_eq!(sums, include_str!("assets/vendor/SHA256SUMS"));
    }
}
