//! The commands `completions` and `man` of gateway and worker: both are made of a program's own commands.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Command;
use clap_complete::Shell;
use clap_mangen::Man;

/// Which shell.
#[derive(Debug, clap::Args)]
pub struct Completions {
    /// The shell that is to know them
    #[arg(value_enum)]
    shell: Shell,
}

impl Completions {
    /// Prints the shell's completions of a program. The error is one line.
    pub fn run(&self, mut program: Command, out: &mut dyn Write) -> Result<(), String> {
        let (name, mut text) = (program.get_name().to_owned(), Vec::new());
        clap_complete::generate(self.shell, &mut program, name, &mut text);
        let written = out.write_all(&text);
        written.map_err(|error| format!("writing the completions: {error}"))
    }
}

/// Where the pages go.
#[derive(Debug, clap::Args)]
pub struct Manual {
    /// A directory for the pages of all commands; without it the first page is printed
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

impl Manual {
    /// Prints a program's first manual page, or writes all of them. The error is one line.
    pub fn run(&self, program: Command, out: &mut dyn Write) -> Result<(), String> {
        let mut program = program.disable_help_subcommand(true);
        program.build();
        let (name, version) = (program.get_name(), program.get_version());
        // The foot of each page.
        let source = format!("{name} {}", version.unwrap_or_default());
        let written = match &self.out {
            None => Man::new(program).render(out),
            Some(directory) => std::fs::create_dir_all(directory)
                .and_then(|()| pages(&program, name, &source, directory, out)),
        };
        let at = self.out.as_deref().unwrap_or(Path::new("the output"));
        written.map_err(|error| format!("writing manual pages to {}: {error}", at.display()))
    }
}

/// Writes a command's page and those of the commands below it, and says which.
fn pages(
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
    for below in command.get_subcommands() {
        pages(
            below,
            &format!("{name}-{}", below.get_name()),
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
    fn every_command_has_a_page_that_names_it() {
        let directory = tempfile::tempdir().unwrap();
        let to = |path: &Path| Manual {
            out: Some(path.into()),
        };
        let (pages, mut out) = (directory.path().join("man1"), Vec::new());
        to(&pages).run(program(), &mut out).unwrap();
        let listed = String::from_utf8(out).unwrap();
        for (page, says) in [
            ("gate.1", "Guards"),
            ("gate-events.1", "gate events"),
            ("gate-events-tail.1", "\\-\\-source"),
        ] {
            let text = std::fs::read_to_string(pages.join(page)).unwrap();
            assert!(
                text.contains(says) && text.contains("gate 1.2"),
                "{page}: {text}"
            );
            assert!(listed.contains(page), "{listed}");
        }
        let error = to(&pages.join("gate.1")).run(program(), &mut Vec::new());
        assert!(error.unwrap_err().starts_with("writing manual pages to /"));
    }

    #[test]
    fn every_shell_is_told_of_every_command() {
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
