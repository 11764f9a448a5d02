//! The `completions` and `man` commands. Both generate their output from the program's
//! clap definition.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Command;
use clap_complete::Shell;
use clap_mangen::Man;

/// Arguments of the `completions` command.
#[derive(Debug, clap::Args)]
pub struct Completions {
    /// The shell to generate completions for
    #[arg(value_enum)]
    shell: Shell,
}

impl Completions {
    /// Prints the completion script of `program` for the chosen shell. An error is a one-line message.
    pub fn run(&self, mut program: Command, out: &mut dyn Write) -> Result<(), String> {
        let name = program.get_name().to_owned();
        let mut text = Vec::new();
        clap_complete::generate(self.shell, &mut program, name, &mut text);
        let write_result = out.write_all(&text);
        write_result.map_err(|error| format!("cannot write the completions: {error}"))
    }
}

/// Arguments of the `man` command.
#[derive(Debug, clap::Args)]
pub struct Manual {
    /// Write the pages of all commands to this directory, instead of printing the main page
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

impl Manual {
    /// Prints the main manual page of `program`, or writes all pages to the `--out` directory. An error is a one-line
    /// message.
    pub fn run(&self, program: Command, out: &mut dyn Write) -> Result<(), String> {
        let mut program = program.disable_help_subcommand(true);
        program.build();
        let name = program.get_name();
        let version = program.get_version();
        // This text appears in the footer of each page.
        let source = format!("{name} {}", version.unwrap_or_default());
        let write_result = match &self.out {
            None => Man::new(program).render(out),
            Some(directory) => std::fs::create_dir_all(directory)
                .and_then(|()| write_man_pages(&program, name, &source, directory, out)),
        };
        let output_path = self.out.as_deref().unwrap_or(Path::new("the output"));
        write_result.map_err(|error| {
            format!(
                "cannot write manual pages to {}: {error}",
                output_path.display()
            )
        })
    }
}

/// Writes the manual pages of a command and all its subcommands, and prints the path of each file.
fn write_man_pages(
    command: &Command,
    name: &str,
    source: &str,
    to: &Path,
    out: &mut dyn Write,
) -> io::Result<()> {
    let path = to.join(format!("{name}.1"));
    Man::new(command.clone())
        .source(source)
        .render(&mut File::create(&path)?)?;
    writeln!(out, "{}", path.display())?;
    for subcommand in command.get_subcommands() {
        write_man_pages(
            subcommand,
            &format!("{name}-{}", subcommand.get_name()),
            source,
            to,
            out,
        )?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::{Arg, ValueEnum as _};

    use super::*;

    fn program() -> Command {
        let tail = Command::new("tail").arg(Arg::new("source").long("source"));
        let events = Command::new("events").subcommand(tail);
        Command::new("gate")
            .version("1.2")
            .about("Guards")
            .subcommand(events)
    }

    #[test]
    fn every_command_has_a_man_page_that_names_it() {
        let directory = tempfile::tempdir().unwrap();
        let manual_in = |path: &Path| Manual {
            out: Some(path.into()),
        };
        let pages = directory.path().join("man1");
        let mut out = Vec::new();
        manual_in(&pages).run(program(), &mut out).unwrap();
        let listed_paths = String::from_utf8(out).unwrap();
        for (page, expected) in [
            ("gate.1", "Guards"),
            ("gate-events.1", "gate events"),
            ("gate-events-tail.1", "\\-\\-source"),
        ] {
            let text = std::fs::read_to_string(pages.join(page)).unwrap();
            assert!(
                text.contains(expected) && text.contains("gate 1.2"),
                "{page}: {text}"
            );
            assert!(listed_paths.contains(page), "{listed_paths}");
        }
        let error = manual_in(&pages.join("gate.1")).run(program(), &mut Vec::new());
        assert!(
            error
                .unwrap_err()
                .starts_with("cannot write manual pages to /")
        );
    }

    #[test]
    fn completions_for_every_shell_include_every_command() {
        for &shell in Shell::value_variants() {
            let mut out = Vec::new();
            Completions { shell }.run(program(), &mut out).unwrap();
            let text = String::from_utf8(out).unwrap();
            for word in ["gate", "events", "tail", "source"] {
                assert!(text.contains(word), "{shell}: {word}");
            }
        }
    }
}
