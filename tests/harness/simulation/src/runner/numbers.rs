//! Numbers as people write and read them.

use std::ops::Range;

/// No fault has a higher number. This limits what a typing error in a range can cause.
const FAULT_NUMBER_MAX: usize = 100_000;

/// `10000` is the seeds from 0 on, `100..200` those from 100 to 199.
pub(super) fn parse_seeds(text: &str) -> Result<Range<u64>, String> {
    let number = |text: &str| {
        text.parse::<u64>()
            .map_err(|_| format!("'{text}' is not a number: write 10000, or 100..200 for seeds 100 to 199"))
    };
    let range = match text.split_once("..") {
        None => 0..number(text)?,
        Some((first, end)) => number(first)?..number(end)?,
    };
    if range.is_empty() {
        return Err(format!("{}..{} contains no seed", range.start, range.end));
    }
    Ok(range)
}

/// `3,7-9` is 3, 7, 8 and 9: the numbers of faults to leave out.
///
/// # Errors
/// Says which part is not the number of a fault.
pub fn parse_left_out(text: &str) -> Result<Vec<usize>, String> {
    let number = |text: &str| match text.parse::<usize>() {
        Ok(number) if number <= FAULT_NUMBER_MAX => Ok(number),
        Ok(_) | Err(_) => Err(format!("'{text}' is not the number of a fault: write 3 or 3,7-9")),
    };
    let mut numbers = Vec::new();
    for part in text.split(',') {
        let (first, last) = match part.split_once('-') {
            None => (number(part)?, number(part)?),
            Some((first, last)) => (number(first)?, number(last)?),
        };
        if last < first {
            return Err(format!("'{part}' ends before it begins"));
        }
        numbers.extend(first..=last);
    }
    numbers.sort_unstable();
    numbers.dedup();
    Ok(numbers)
}

/// The opposite: a list for these numbers, which must be in ascending order.
pub(super) fn left_out_list(numbers: &[usize]) -> String {
    let part = |run: &[usize]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    };
    numbers.chunk_by(|one, next| one + 1 == *next).map(part).collect::<Vec<_>>().join(",")
}

/// `1234567` as `1,234,567`.
pub(super) fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[test]
fn a_list_of_faults_is_parsed_and_printed_alike() {
    for (text, numbers) in [("3", vec![3]), ("3,7-9", vec![3, 7, 8, 9]), ("0-1,3", vec![0, 1, 3])] {
        assert_eq!(parse_left_out(text), Ok(numbers.clone()));
        assert_eq!(left_out_list(&numbers), text);
    }
    assert_eq!(parse_left_out("9,3-5,4"), Ok(vec![3, 4, 5, 9]));
    for text in ["", "x", "1,,2", "5-3", "1-", "99999999", "0-99999999"] {
        assert!(parse_left_out(text).is_err(), "{text:?} was accepted");
    }
}
