//! Draws charts as SVG. The drawing stretches to its container, so its labels are HTML.

use hookgate_api::{Activity, ActivityCounts, QueueStatus};
use maud::{Markup, html};

use super::format::{number, time_part};

/// The height of a drawing, and the width of one step, in the drawing's units.
const HEIGHT: u64 = 1000;
const STEP_WIDTH: u64 = 10;

/// One value of each step.
pub(crate) struct Series {
    pub label: &'static str,
    /// The class that sets the colour.
    pub class: &'static str,
    pub value: fn(&ActivityCounts) -> Option<u64>,
}

pub(crate) struct Chart {
    pub title: &'static str,
    pub series: &'static [Series],
    pub format: fn(u64) -> String,
    /// Whether the series are stacked bars of counts, and not lines of durations in milliseconds.
    pub is_stacked: bool,
}

/// Returns the top of an axis: an even number with one significant digit.
fn axis_top(largest: u64) -> u64 {
    let power_of_ten = 10_u64.pow(largest.max(1).ilog10());
    (largest.max(1).div_ceil(power_of_ten) * power_of_ten).next_multiple_of(2)
}

/// Returns the top of an axis of durations. It and its half are whole numbers of the unit in which both are shown.
fn duration_axis_top(largest: u64) -> u64 {
    const DAY: u64 = 86_400_000;
    const TOPS: [(u64, &[u64]); 4] = [
        (1, &[2, 4, 10, 20, 40, 60, 100, 200, 400, 600, 800]),
        (1000, &[2, 4, 6, 10, 20, 40, 60, 100]),
        (60_000, &[4, 6, 10, 20, 40, 60, 100]),
        (3_600_000, &[4, 6, 12, 24]),
    ];
    let mut tops = TOPS
        .iter()
        .flat_map(|(unit, counts)| counts.iter().map(move |count| count * unit));
    tops.find(|top| *top >= largest)
        .unwrap_or_else(|| axis_top(largest.div_ceil(DAY)).max(4) * DAY)
}

impl Chart {
    fn values<'a>(&'a self, counts: &'a ActivityCounts) -> impl Iterator<Item = u64> + 'a {
        self.series
            .iter()
            .map(|series| (series.value)(counts).unwrap_or(0))
    }

    fn format_value(&self, series: &Series, counts: &ActivityCounts) -> String {
        (series.value)(counts).map_or_else(|| "–".to_owned(), self.format)
    }

    fn describe(&self, counts: &ActivityCounts) -> String {
        let parts: Vec<_> = self
            .series
            .iter()
            .map(|series| format!("{}: {}", series.label, self.format_value(series, counts)))
            .collect();
        parts.join(", ")
    }

    fn bar(&self, x: u64, counts: &ActivityCounts, max_value: u64) -> Markup {
        let mut y = HEIGHT;
        // A single failure among thousands of events stays visible.
        let parts = self.series.iter().zip(self.values(counts)).filter(|(_, value)| *value > 0).map(|(series, value)| {
            let height = (value * HEIGHT / max_value).max(8);
            y = y.saturating_sub(height);
            html! { rect class=(series.class) x=(x + 1) y=(y) width=(STEP_WIDTH - 2) height=(height) {} }
        });
        html! { @for part in parts { (part) } }
    }

    /// Returns a path that is interrupted where there is no value. A lone value is a dot.
    fn line_path(series: &Series, steps: &[ActivityCounts], max_value: u64) -> String {
        let mut continues_line = false;
        let points = (0..).zip(steps).filter_map(|(index, counts)| {
            let value = (series.value)(counts);
            let command = if std::mem::replace(&mut continues_line, value.is_some()) {
                'L'
            } else {
                'M'
            };
            Some(format!(
                "{command}{} {}h0",
                index * STEP_WIDTH + STEP_WIDTH / 2,
                HEIGHT - value? * HEIGHT / max_value
            ))
        });
        points.collect()
    }

    pub fn draw(&self, activity: &Activity) -> Markup {
        let steps = &activity.steps;
        let heights = steps.iter().map(|counts| {
            if self.is_stacked {
                self.values(counts).sum()
            } else {
                self.values(counts).max().unwrap_or(0)
            }
        });
        let largest = heights.max().unwrap_or(0);
        let top = if self.is_stacked {
            axis_top(largest)
        } else {
            duration_axis_top(largest)
        };
        let width = steps.len() as u64 * STEP_WIDTH;
        let is_long = steps
            .last()
            .is_some_and(|last| last.start.0 - activity.total.start.0 > 86_400_000);
        let label =
            |counts: &ActivityCounts| time_part(counts.start, if is_long { 5..16 } else { 11..16 });
        html! {
            section.card.chart {
                h2 { (self.title) }
                dl.legend {
                    @for series in self.series {
                        div { dt class=(series.class) { (series.label) } dd { (self.format_value(series, &activity.total)) } }
                    }
                }
                div.plot {
                    div.y-axis aria-hidden="true" { @for value in [top, top / 2] { span { ((self.format)(value)) } } span { "0" } }
                    svg viewBox={ "0 0 " (width) " " (HEIGHT) } preserveAspectRatio="none" role="img" aria-label={ (self.title) " over time. " (self.describe(&activity.total)) } {
                        path.grid d={ "M0 0H" (width) "M0 " (HEIGHT / 2) "H" (width) "M0 " (HEIGHT) "H" (width) } {}
                        @for series in self.series.iter().filter(|_| !self.is_stacked) {
                            path class={ "line " (series.class) } d=(Self::line_path(series, steps, top)) {}
                        }
                        @for (index, counts) in (0_u64..).zip(steps) {
                            @if self.is_stacked { (self.bar(index * STEP_WIDTH, counts, top)) }
                            rect.hover x=(index * STEP_WIDTH) y="0" width=(STEP_WIDTH) height=(HEIGHT) { title { (label(counts)) " UTC\n" (self.describe(counts)) } }
                        }
                    }
                    div.x-axis aria-hidden="true" {
                        @for counts in [steps.first(), steps.get(steps.len() / 2), steps.last()].into_iter().flatten() { span { (label(counts)) } }
                    }
                }
            }
        }
    }
}

/// Draws the queue's depth on a scale that ends a little after the high water mark.
pub(crate) fn queue_gauge(queue: &QueueStatus) -> Markup {
    let end = u128::from(queue.high_water.max(1)) * 11 / 10;
    let x = |depth: u64| (u128::from(depth) * 1000 / end).min(1000);
    let depth = queue.depth.unwrap_or(0);
    html! {
        svg.gauge viewBox="0 0 1000 24" preserveAspectRatio="none" role="img" aria-label={ (number(depth)) " of " (number(queue.high_water)) " messages" } {
            rect.track x="0" y="6" width="1000" height="12" {}
            rect.accepted x="0" y="6" width=(x(depth).max(u128::from(depth.min(3)))) height="12" {}
            path.line.mark d={ "M" (x(queue.low_water)) " 0V24" } {}
            path.line.rejected d={ "M" (x(queue.high_water)) " 0V24" } {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::format::duration;

    #[test]
    fn an_axis_of_durations_has_exact_labels_in_one_unit() {
        for (largest, labels) in [
            (0, ["1 ms", "2 ms"]),
            (950, ["1 s", "2 s"]),
            (61_000, ["50 s", "100 s"]),
            (170_000, ["2 min", "4 min"]),
            (7_000_000, ["2 h", "4 h"]),
            (90_000_000, ["2 days", "4 days"]),
            (1_000_000_000, ["10 days", "20 days"]),
        ] {
            let top = duration_axis_top(largest);
            assert_eq!([top / 2, top].map(duration), labels);
        }
    }

    #[test]
    fn the_axis_maximum_covers_all_values_and_has_an_integer_midpoint() {
        assert_eq!(
            [0, 1, 3, 9, 10, 11, 250, 9001].map(axis_top),
            [2, 2, 4, 10, 10, 20, 300, 10_000]
        );
    }
}
