//! `hookgate plugin test`: runs test vectors and prints the results.

use std::io::{self, Write};

use hookgate_plugin_host::{Plugin, WasmPlugin};
use hookgate_plugin_tools::vectors::{self, OptionsFile, VectorReport};
use serde_json::{Value, json};

use super::error::PluginCommandError;
use super::{CommandOutcome, recorded};

/// A plugin and the test vectors to run through it.
pub(super) struct VectorTest<'a> {
    pub(super) plugin: &'a WasmPlugin,
    pub(super) vectors: &'a [vectors::Vector],
    pub(super) presets: &'a OptionsFile,
}

impl VectorTest<'_> {
    pub(super) fn run(&self, is_preset: bool) -> io::Result<VectorReport> {
        let provider = is_preset.then_some(&*self.plugin.manifest().name);
        let plugin = recorded::KeyFetchingPlugin(self.plugin, crate::cli::admin_client::runtime()?);
        Ok(vectors::run_for_provider(
            provider,
            &plugin,
            self.vectors,
            self.presets,
        ))
    }

    fn diagnose(&self, line: &vectors::VectorResult) -> Vec<String> {
        let vector = self.vectors.get(line.position - 1);
        let is_valid = |vector: &&vectors::Vector| vector.expect == vectors::Expectation::Valid;
        let failed_vector = vector.filter(is_valid).filter(|_| !line.passed);
        failed_vector.map_or_else(Vec::new, |vector| {
            vectors::explain(self.plugin, vector, self.presets)
        })
    }

    pub(super) fn print_report(
        &self,
        report: &VectorReport,
        explain: bool,
        summary: &mut Value,
        out: &mut dyn Write,
    ) -> Result<CommandOutcome, PluginCommandError> {
        let name = &self.plugin.manifest().name;
        let results = report.lines.iter().map(|line| {
            json!({ "position": line.position, "passed": line.passed, "description": line.description })
        });
        summary["results"] = results.collect();
        summary["passed"] = report.passed().into();
        summary["failed"] = report.failed().into();
        summary["skipped"] =
            (report.skipped.values().sum::<usize>() + report.other_scheme_count).into();
        for line in &report.lines {
            writeln!(out, "{line}")?;
            for reason in explain.then(|| self.diagnose(line)).into_iter().flatten() {
                writeln!(out, "         {reason}")?;
            }
        }
        if report.other_scheme_count > 0 {
            writeln!(
                out,
                "{} skipped, for providers other than `{name}`",
                report.other_scheme_count
            )?;
        }
        writeln!(out, "{}", describe_skipped(report))?;
        writeln!(
            out,
            "{} passed, {} failed",
            report.passed(),
            report.failed()
        )?;
        Ok(if report.is_success() {
            CommandOutcome::Good
        } else {
            CommandOutcome::Bad
        })
    }
}

pub(super) fn describe_skipped(report: &VectorReport) -> String {
    let schemes = report.skipped.iter();
    let schemes: Vec<_> = schemes.map(|(name, n)| format!("{name} ({n})")).collect();
    let count: usize = report.skipped.values().sum();
    match (count, report.lines.is_empty()) {
        (0, true) if report.other_scheme_count > 0 => "nothing was run".into(),
        (0, true) => "nothing was run: there are no vectors".into(),
        (0, false) => "0 skipped".into(),
        (_, none) => {
            let run = if none { "nothing was run; " } else { "" };
            let schemes = schemes.join(", ");
            format!("{run}{count} skipped, for schemes that the manifest does not list: {schemes}")
        }
    }
}
