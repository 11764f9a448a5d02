//! Generates `docs/reference/commands.md`, and tests that the stored page is current.

use std::path::Path;

use clap::CommandFactory as _;
use hookgate_config::reference::assert_current;

use super::Cli;

const INTRO: &str = "# Commands

<!-- Generated from the help texts. After changing them, run:
     UPDATE=1 make test FILTER=cli::reference -->

This is the short help of each command. `--help` can have more details.
";

/// Returns the sections of a command and its subcommands.
fn command_sections(command: &clap::Command, name: &str) -> String {
    let help = command
        .clone()
        .bin_name(name)
        .term_width(120)
        .disable_help_flag(true)
        .disable_help_subcommand(true)
        .render_help()
        .to_string();
    let lines: Vec<_> = help.lines().map(str::trim_end).collect();
    let mut text = format!("\n## `{name}`\n\n```text\n{}\n```\n", lines.join("\n"));
    for child in command.get_subcommands() {
        if !child.is_hide_set() {
            text += &command_sections(child, &format!("{name} {}", child.get_name()));
        }
    }
    text
}

#[test]
fn the_command_reference_is_current() {
    let page = INTRO.to_owned() + &command_sections(&Cli::command(), "hookgate");
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/commands.md");
    assert_current(&path, &page);
}
