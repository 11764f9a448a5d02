//! Tables of figures, as Markdown and JSON.

use std::fmt;
use std::process::Command;

use serde_json::{Map, Value, json};

/// A figure that was not measured. It is an empty cell in Markdown, and `null` in JSON.
pub const NOT_MEASURED: f64 = f64::NAN;

pub struct Table<const N: usize> {
    /// The heading above the names of the rows.
    pub subject: &'static str,
    pub columns: [&'static str; N],
    pub rows: Vec<(String, [f64; N])>,
}

impl<const N: usize> Table<N> {
    pub fn new(subject: &'static str, columns: [&'static str; N]) -> Self {
        Self {
            subject,
            columns,
            rows: Vec::new(),
        }
    }

    pub fn push(&mut self, name: impl Into<String>, figures: [f64; N]) {
        self.rows.push((name.into(), figures));
    }

    pub fn json(&self) -> Value {
        let rows = self.rows.iter().map(|(name, figures)| {
            let mut row = Map::new();
            row.insert(self.subject.to_owned(), json!(name));
            for (column, figure) in self.columns.iter().zip(figures) {
                row.insert((*column).to_owned(), json!(figure));
            }
            Value::Object(row)
        });
        rows.collect()
    }

    pub fn print(&self) {
        println!("{self}");
    }
}

impl<const N: usize> fmt::Display for Table<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| {} | {} |", self.subject, self.columns.join(" | "))?;
        writeln!(f, "|---|{}", "---|".repeat(N))?;
        for (name, figures) in &self.rows {
            write!(f, "| {name} |")?;
            for figure in figures {
                if figure.is_nan() {
                    write!(f, " |")?;
                } else if *figure >= 100.0 || figure.fract() == 0.0 {
                    write!(f, " {figure:.0} |")?;
                } else {
                    write!(f, " {figure:.2} |")?;
                }
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

/// Returns the median of each column.
pub fn medians<const N: usize>(rounds: &[[f64; N]]) -> [f64; N] {
    std::array::from_fn(|column| {
        let mut figures: Vec<f64> = rounds.iter().map(|round| round[column]).collect();
        figures.sort_by(f64::total_cmp);
        match figures.len() {
            0 => NOT_MEASURED,
            count => f64::midpoint(figures[(count - 1) / 2], figures[count / 2]),
        }
    })
}

#[expect(
    clippy::cast_precision_loss,
    reason = "counts and sizes are far below 2^52"
)]
pub fn to_f64(count: u64) -> f64 {
    count as f64
}

pub fn mebibytes(bytes: u64) -> f64 {
    to_f64(bytes) / 1_048_576.0
}

pub fn describe_machine() -> String {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let processors = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = processors
        .lines()
        .find_map(|line| line.strip_prefix("model name\t: "));
    format!("{cores} cores, {}", model.unwrap_or("unknown model"))
}

/// Returns the commit of the current directory.
pub fn git_commit() -> String {
    match Command::new("git")
        .args(["describe", "--always", "--dirty", "--exclude=*"])
        .output()
    {
        Ok(output) if output.status.success() => {
            String::from_utf8_lossy(&output.stdout).trim().to_owned()
        }
        _ => "unknown".to_owned(),
    }
}
