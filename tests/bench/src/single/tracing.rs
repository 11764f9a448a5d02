//! Measures the cost of tracing. It is smaller than the drift of a shared machine, so there are many short rounds, and each
//! setup is compared with the first one of the same round.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use super::{Round, Setup, round};
use crate::queue::Result;
use crate::worker;

const ROUNDS: u32 = 48;
const EVENTS: u32 = 4000;

/// Formats the geometric mean of the rounds' ratios as a change, with its 95 % confidence interval.
fn change(rounds: &[Round], base: &[Round], time: fn(&Round) -> Duration) -> String {
    let logarithms = || {
        rounds
            .iter()
            .zip(base)
            .map(|(round, base)| time(round).div_duration_f64(time(base)).ln())
    };
    let count = f64::from(ROUNDS);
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

/// Compares sampling ratios with no tracing, and with other builds.
#[tokio::main(flavor = "current_thread")]
pub async fn compare(gateway: &str, others: &[&str]) -> Result<()> {
    let (listener, exports) = (
        TcpListener::bind("127.0.0.1:0").await?,
        Arc::new(Semaphore::new(0)),
    );
    let collector = listener.local_addr()?;
    tokio::spawn(worker::destination(
        listener,
        Arc::clone(&exports),
        Duration::ZERO,
        |_| true,
    ));
    let own = [
        Setup::OneProcess(1),
        Setup::Traced("0.01", collector),
        Setup::Traced("1", collector),
    ];
    let others = others
        .iter()
        .map(|other| (Setup::OneProcess(1), *other, Vec::new()));
    let mut setups: Vec<_> = own
        .into_iter()
        .map(|setup| (setup, gateway, Vec::new()))
        .chain(others)
        .collect();
    let count = setups.len();
    for number in 1..=ROUNDS as usize {
        eprintln!("round {number} of {ROUNDS}");
        for index in number..number + count {
            let (setup, program, rounds) = &mut setups[index % count];
            rounds.push(round(*setup, program, EVENTS).await?);
        }
    }
    println!("| setup | events/s | time per event | CPU per event |\n|---|---|---|---|");
    for (setup, program, rounds) in &setups {
        let rate = f64::from(ROUNDS * EVENTS)
            / rounds
                .iter()
                .map(|round| round.elapsed.as_secs_f64())
                .sum::<f64>();
        let [time, cpu] = [
            change(rounds, &setups[0].2, |round| round.elapsed),
            change(rounds, &setups[0].2, |round| round.cpu_time),
        ];
        println!(
            "| {program}, {} | {rate:.0} | {time} | {cpu} |",
            setup.name()
        );
    }
    println!(
        "\nthe collector received {} batches",
        exports.available_permits()
    );
    Ok(())
}
