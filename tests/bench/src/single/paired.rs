//! Measures differences that are smaller than the drift of a shared machine. There are many short rounds, and each setup is
//! compared with the first one of the same round.

use std::time::Duration;

use super::{Round, Setup, run_round};
use crate::queue::Result;

const EVENTS: u32 = 4000;

/// Formats the geometric mean of the rounds' ratios as a change, with its 95 % confidence interval.
fn format_relative_change(
    rounds: &[Round],
    base: &[Round],
    time: fn(&Round) -> Duration,
) -> String {
    let logarithms = || {
        rounds
            .iter()
            .zip(base)
            .map(|(round, base)| time(round).div_duration_f64(time(base)).ln())
    };
    let count = logarithms().map(|_| 1.0).sum::<f64>();
    let mean = logarithms().sum::<f64>() / count;
    let variance = logarithms()
        .map(|value| (value - mean).powi(2))
        .sum::<f64>()
        / (count - 1.0);
    format!(
        "{:+.1} % ± {:.1}",
        100.0 * mean.exp_m1(),
        200.0 * (variance / count).sqrt()
    )
}

/// Runs `total` rounds of each setup with its program, and prints a table.
pub(super) async fn compare(
    setups: impl Iterator<Item = (Setup<'_>, &str)>,
    total: u32,
) -> Result<()> {
    let mut setups: Vec<_> = setups
        .map(|(setup, program)| (setup, program, Vec::new()))
        .collect();
    let count = setups.len();
    for number in 1..=total as usize {
        eprintln!("round {number} of {total}");
        for index in number..number + count {
            let (setup, program, rounds) = &mut setups[index % count];
            rounds.push(run_round(*setup, program, EVENTS).await?);
        }
    }
    println!("| setup | events/s | time per event | CPU per event |\n|---|---|---|---|");
    for (setup, program, rounds) in &setups {
        let rate = f64::from(total * EVENTS)
            / rounds
                .iter()
                .map(|round| round.elapsed.as_secs_f64())
                .sum::<f64>();
        let [time, cpu] = [
            format_relative_change(rounds, &setups[0].2, |round| round.elapsed),
            format_relative_change(rounds, &setups[0].2, |round| round.cpu_time),
        ];
        println!(
            "| {program}, {} | {rate:.0} | {time} | {cpu} |",
            setup.name()
        );
    }
    Ok(())
}
