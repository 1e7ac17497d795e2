//! Durations as people write them in flags: `15s`, `500ms`, `1m30s`.

use std::time::Duration;

use crate::input::FaultPhrase;

/// The units, largest first, in milliseconds.
const UNITS: [(&str, u64); 5] = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

/// Parses `15s`, `500ms`, `2m`, `1h`, `7d`, and combinations with the largest unit first. A number without a unit is
/// refused: some people mean seconds, others milliseconds.
///
/// # Errors
/// What is wrong, as a phrase that follows the quoted text.
pub fn parse_duration(text: &str) -> Result<Duration, FaultPhrase> {
    const MALFORMED: FaultPhrase = FaultPhrase::Borrowed("is not a duration; write for example 15s, 500ms or 1m30s");
    const TOO_LONG: FaultPhrase = FaultPhrase::Borrowed("is too long; write a shorter duration");
    const ORDER: FaultPhrase =
        FaultPhrase::Borrowed("names its units out of order; write the largest first and each once, for example 1m30s");
    if text.is_empty() {
        return Err("is empty; write for example 15s".into());
    }
    let mut rest = text;
    let mut units_left = &UNITS[..];
    let mut total_ms: u64 = 0;
    while !rest.is_empty() {
        let (number, after_number) = split_while(rest, |c| c.is_ascii_digit());
        if number.is_empty() {
            return Err(MALFORMED);
        }
        let number: u64 = number.parse().map_err(|_why| TOO_LONG)?;
        if after_number.starts_with(['.', ',']) {
            return Err("has a fraction; write whole numbers, for example 1s500ms".into());
        }
        let (unit, after_unit) = split_while(after_number, |c| !c.is_ascii_digit());
        if unit.is_empty() {
            return Err(if rest.len() == text.len() {
                format!("has no unit; write {number}s for seconds or {number}ms for milliseconds").into()
            } else {
                MALFORMED
            });
        }
        if !UNITS.iter().any(|(name, _)| *name == unit) {
            return Err(format!("has the unknown unit {unit:?}; the units are d, h, m, s and ms").into());
        }
        let place = units_left.iter().position(|(name, _)| *name == unit).ok_or(ORDER)?;
        let part_ms = number.checked_mul(units_left[place].1).ok_or(TOO_LONG)?;
        total_ms = total_ms.checked_add(part_ms).ok_or(TOO_LONG)?;
        units_left = &units_left[place + 1..];
        rest = after_unit;
    }
    Ok(Duration::from_millis(total_ms))
}

fn split_while(text: &str, belongs: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !belongs(c)).unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::input::HumanDuration;

    #[test]
    fn the_documented_forms_are_understood() {
        for (text, ms) in [
            ("15s", 15_000),
            ("500ms", 500),
            ("2m", 120_000),
            ("1h", 3_600_000),
            ("1d", 86_400_000),
            ("1m30s", 90_000),
            ("0s", 0),
        ] {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
    }

    #[test]
    fn invalid_durations_are_refused_with_a_remedy() {
        let fault = |text: &str| parse_duration(text).expect_err("the text is not a valid duration").to_string();
        assert_eq!(fault(""), "is empty; write for example 15s");
        assert_eq!(fault("15"), "has no unit; write 15s for seconds or 15ms for milliseconds");
        assert_eq!(fault("0"), "has no unit; write 0s for seconds or 0ms for milliseconds");
        assert_eq!(fault("1.5s"), "has a fraction; write whole numbers, for example 1s500ms");
        assert_eq!(fault("5min"), "has the unknown unit \"min\"; the units are d, h, m, s and ms");
        for text in ["30s1m", "1s1s"] {
            let order = "names its units out of order; write the largest first and each once, for example 1m30s";
            assert_eq!(fault(text), order);
        }
        for malformed in ["-1s", "s", "1m30", " 1s", "+1s"] {
            assert_eq!(fault(malformed), "is not a duration; write for example 15s, 500ms or 1m30s", "{malformed:?}");
        }
        for too_long in ["99999999999999999999s", "18446744073709551615h", "18446744073709551615ms1ms"] {
            assert!(parse_duration(too_long).is_err(), "{too_long}");
        }
    }

    proptest! {
        #[test]
        fn a_displayed_duration_is_parsed_to_the_same_value(ms: u64) {
            let duration = Duration::from_millis(ms);
            prop_assert_eq!(parse_duration(&HumanDuration(duration).to_string()), Ok(duration));
        }

        #[test]
        fn a_parsed_duration_is_displayed_with_the_same_value(text in "[0-9dhms. \\-é]{0,12}") {
            if let Ok(duration) = parse_duration(&text) {
                prop_assert_eq!(parse_duration(&HumanDuration(duration).to_string()), Ok(duration));
            }
        }
    }
}
