//! Plots lag over time as SVG, on a logarithmic axis from 1 ms to 10 s.

use std::time::Duration;

fn x_coordinate(second: u32) -> u32 {
    60 + 18 * second
}

fn y_coordinate(ms: f64) -> f64 {
    230.0 - 42.0 * ms.max(1.0).log10()
}

/// Draws the plot. Each line has a name, a colour, and one lag for each of 30 seconds. Each mark labels a point in
/// time.
pub fn lag_chart_svg(lines: &[(&str, &str, Vec<Duration>)], marks: &[(u32, &str)]) -> String {
    let text = |x: u32, y: f64, attributes: &str, text: &str| {
        format!("<text x='{x}' y='{y:.0}' {attributes}>{text}</text>")
    };
    let middle = "text-anchor='middle'";
    let mut parts = vec![
        "<svg xmlns='http://www.w3.org/2000/svg' width='620' height='275' font-family='sans-serif' font-size='12'>".to_owned(),
        "<rect width='620' height='275' fill='white'/>".to_owned(),
        text(330, 266.0, middle, "p99 of the time from sending to the effect, by the second of sending"),
    ];
    for (ms, name) in [
        (1.0, "1 ms"),
        (1e1, "10 ms"),
        (1e2, "100 ms"),
        (1e3, "1 s"),
        (1e4, "10 s"),
    ] {
        parts.push(format!(
            "<path d='M60 {:.0}H600' stroke='#ddd'/>",
            y_coordinate(ms)
        ));
        parts.push(text(54, y_coordinate(ms) + 4.0, "text-anchor='end'", name));
    }
    parts.extend(
        (0..=30)
            .step_by(5)
            .map(|second| text(x_coordinate(second), 246.0, middle, &second.to_string())),
    );
    for (second, name) in marks {
        parts.push(format!(
            "<path d='M{} 50V230' stroke='#888' stroke-dasharray='3'/>",
            x_coordinate(*second)
        ));
        parts.push(text(x_coordinate(*second), 45.0, middle, name));
    }
    for (n, (name, colour, lags)) in (0..).zip(lines) {
        let points = (0..).zip(lags).map(|(second, lag)| {
            format!(
                "{},{:.0} ",
                x_coordinate(second),
                y_coordinate(crate::as_millis(*lag))
            )
        });
        let points: String = points.collect();
        parts.push(format!(
            "<polyline points='{points}' fill='none' stroke='{colour}' stroke-width='2'/>"
        ));
        parts.push(text(
            x_coordinate(10 * n),
            18.0,
            &format!("fill='{colour}' font-weight='bold'"),
            name,
        ));
    }
    parts.join("\n") + "\n</svg>\n"
}
