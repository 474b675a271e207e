//! Completions for shells and the man page, generated from the command line's definition.

use std::fmt::Write as _;
use std::io;

use clap::builder::PossibleValuesParser;
use clap::{Command, ValueEnum};
use clap_mangen::Man;
use quorumbench_config::bundled::{BundledConfig, CONFIGS};
use quorumbench_config::text::program;

/// A shell that has completions.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum CompletedShell {
    Bash,
    Zsh,
    Fish,
}

/// Returns the script that completes subcommands, options, and for a config both files and the bundled names.
pub(super) fn completions(shell: CompletedShell, command: &Command) -> String {
    let name = program::name();
    let configs: Vec<_> = CONFIGS.iter().map(BundledConfig::name).collect();
    let with_configs = |argument: clap::Arg| {
        if takes_config(&argument) { argument.value_parser(PossibleValuesParser::new(&configs)) } else { argument }
    };
    // The generators would offer hidden subcommands too.
    let subcommands = visible(command).map(|subcommand| subcommand.clone().mut_args(with_configs));
    let mut completed = Command::new(name).version(env!("CARGO_PKG_VERSION")).subcommands(subcommands);
    let mut generate = |generator: clap_complete::Shell| {
        let mut script = Vec::new();
        clap_complete::generate(generator, &mut completed, name, &mut script);
        String::from_utf8_lossy(&script).into_owned()
    };
    let configs = configs.join(" ");
    match shell {
        // Files are offered where no name fits.
        CompletedShell::Bash => generate(clap_complete::Shell::Bash),
        // With two colons, a list of arguments would take the options that follow it too.
        CompletedShell::Zsh => generate(clap_complete::Shell::Zsh)
            .replace(&format!("({configs})"), &format!("{{_files; compadd {configs}}}"))
            .replace("'*::", "'*:"),
        // The generator leaves out all arguments that are no options.
        CompletedShell::Fish => {
            let takers = visible(command).filter(|subcommand| subcommand.get_arguments().any(takes_config));
            let takers = takers.map(Command::get_name).collect::<Vec<_>>().join(" ");
            let script = generate(clap_complete::Shell::Fish);
            format!("{script}complete -c {name} -n '__fish_seen_subcommand_from {takers}' -a '{configs}'\n")
        }
    }
}

/// Returns one man page, with a section for each subcommand.
pub(super) fn man_page(command: Command) -> String {
    let mut command = command.disable_help_subcommand(true);
    command.build();
    let whole = Man::new(command.clone());
    let parts =
        [Man::render_title, Man::render_name_section, Man::render_synopsis_section, Man::render_options_section];
    let mut page = rendered(&whole, &parts) + &notes(&command, ".SH");
    for subcommand in visible(&command) {
        let parts = [Man::render_synopsis_section, Man::render_description_section, Man::render_options_section];
        let sections = rendered(&Man::new(subcommand.clone()), &parts).replace(".SH ", ".SS ");
        let title = format!("{} {}", program::name(), subcommand.get_name()).to_uppercase();
        let _ = write!(page, ".SH \"{title}\"\n{sections}{}", notes(subcommand, ".SS"));
    }
    page
}

fn visible(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set())
}

fn takes_config(argument: &clap::Arg) -> bool {
    argument.is_positional() && argument.get_value_names().is_some_and(|names| names == ["CONFIG"])
}

type Section = fn(&Man, &mut dyn io::Write) -> io::Result<()>;

fn rendered(man: &Man, sections: &[Section]) -> String {
    let mut text = Vec::new();
    sections.iter().try_for_each(|render| render(man, &mut text)).expect("memory takes every write");
    String::from_utf8_lossy(&text).into_owned()
}

/// Returns the text that follows a command's help, under a `heading`. Examples keep their lines.
fn notes(command: &Command, heading: &str) -> String {
    let Some(text) = command.get_after_help() else { return String::new() };
    let line = |line: &str| {
        let escaped = line.replace('\\', "\\e").replace('-', "\\-").replace('\'', "\\(aq");
        match line.chars().next() {
            None => ".PP\n".to_owned(),
            Some(' ') => format!(".nf\n{escaped}\n.fi\n"),
            Some(_) => format!("\\&{escaped}\n"),
        }
    };
    format!("{heading} NOTES\n{}", text.to_string().lines().map(line).collect::<String>())
}
