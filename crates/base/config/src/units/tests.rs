//! Tests the spellings of times, durations and rates.

use super::*;

const HOUR: u64 = 3_600_000;

/// 2027-01-01T14:00:00Z.
const SAMPLE_TIME_MS: u64 = 1_798_812_000_000;

fn parse_moment(text: &str) -> Option<Moment> {
    Moment::parse(text, SAMPLE_TIME_MS + 2 * HOUR).ok()
}

#[test]
fn common_time_formats_are_parsed() {
    let equivalent_times = "2027-01-01T14:00:00Z|2027-01-01t14:00:00.000123z|2027-01-01T14:00Z| 2027-01-01 14:00 |2027-01-01 14:00:00 UTC|\
        2027-01-01T19:30:00+05:30|2027-01-01T19:30:00 05:30|2027-01-01 6:00 -0800|2027-01-01 15:00:00+01|2027-01-01 15:00 GMT+1|\
        1798812000|1798812000000|2H|2 hours ago|120 Minutes AGO|2 h ago|1h 60m";
    let other_times = [
        ("1798812000.25", SAMPLE_TIME_MS + 250),
        ("2027-01-01", SAMPLE_TIME_MS - 14 * HOUR),
        ("Today", SAMPLE_TIME_MS - 14 * HOUR),
        ("yesterday", SAMPLE_TIME_MS - 38 * HOUR),
        ("tomorrow", SAMPLE_TIME_MS + 10 * HOUR),
        ("just now", SAMPLE_TIME_MS + 2 * HOUR),
        ("1 month ago", SAMPLE_TIME_MS + 2 * HOUR - 2_630_016_000),
        ("0001-01-01T00:00:00Z", 0),
        ("9999-12-31T23:00:00-08:00", Moment::LAST),
    ];
    for (text, expected) in equivalent_times
        .split('|')
        .map(|text| (text, SAMPLE_TIME_MS))
        .chain(other_times)
    {
        assert_eq!(
            parse_moment(text).map(|time| time.millis),
            Some(expected),
            "{text}"
        );
    }
}

#[test]
fn an_unclear_time_is_rejected() {
    let invalid_times = "|soon|ago|1M ago|2026|20270101|202701011400|2027-02-30|1900-02-29|01/02/2027|2027-01-01 14|2027-01-01 2:00 PM|\
        2027-01-01 14:00 CET|2027-01-01T14:00+24:00|2027-01-01T14:00+|2027-01-0é|2027-01-01T14:00+1é1";
    for text in invalid_times.split('|') {
        assert_eq!(parse_moment(text), None, "{text}");
    }
}

#[test]
fn a_period_with_the_same_date_at_both_ends_covers_that_whole_day() {
    for (since, until, hours) in [
        ("2027-01-01", "today", 24),
        ("2027-01-01", "2027-01-02", 24),
        ("2027-01-01T00:00Z", "2027-01-01T00:00Z", 0),
        ("1h", "2h", 0),
    ] {
        let period = Period::new(parse_moment(since), parse_moment(until));
        assert_eq!(
            period.until.unwrap().saturating_sub(period.since.unwrap()),
            hours * HOUR
        );
        assert_eq!(period.warning().is_some(), hours == 0, "{since}");
    }
}

#[test]
fn the_unit_capital_m_is_rejected_with_both_meanings() {
    let advice = "write `m` for minutes, or `months` for months";
    for text in ["5M", "1h30M", "5 M"] {
        assert_eq!(parse_duration(text), None);
        let error = Time::deserialize(toml::Value::from(text)).unwrap_err();
        assert!(error.message().contains(advice), "{error}");
    }
    assert!(Moment::parse("1 M ago", 0).unwrap_err().contains(advice));
    assert!(
        EventRate::parse_whole("600/M")
            .unwrap_err()
            .contains(advice)
    );
    for text in ["30m", "5 MIN", "5MS", "1Month"] {
        assert!(parse_duration(text).is_some(), "{text}");
    }
    assert_eq!(Size::parse("1M"), Some(Size(1_000_000)));
}

#[test]
fn a_formatted_duration_round_trips() {
    for duration in (0..18).map(|power| Duration::from_nanos(11_u64.pow(power))) {
        assert_eq!(parse_duration(&format_duration(duration)), Some(duration));
    }
}

#[test]
fn a_slow_rate_never_becomes_unlimited() {
    let rates =
        ["0", "100 per second", "100/m", "30/m"].map(|text| EventRate::parse_whole(text).ok());
    assert_eq!(rates, [Some(0), Some(100), Some(1), None]);
}

#[test]
fn a_rounded_rate_and_the_time_zero_get_warnings() {
    for (text, part) in [("100/m", "rounded"), ("1.5", "rounded")] {
        assert!(
            EventRate::whole_warning(text).unwrap().contains(part),
            "{text}"
        );
    }
    assert_eq!(
        ["0", "120/m", "7/70ms"].map(EventRate::whole_warning),
        [None; 3]
    );
    assert_eq!(parse_moment("0"), parse_moment("now"));
    assert!(Moment::warning("0").unwrap().contains("means now"));
    assert_eq!(Moment::warning("now"), None);
}
