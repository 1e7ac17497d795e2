//! `--app-health pod`: the status of the pod shows whether its containers run.

use crate::health::PodOptions;
use crate::input::FaultPhrase;

/// Whether this target means the pod.
pub(super) fn is_pod(text: &str) -> bool {
    text == "pod" || text.starts_with("pod?")
}

pub(super) fn parse_pod(text: &str) -> Result<PodOptions, FaultPhrase> {
    let (mut ready, mut prefer_ready) = (None, None);
    for option in text.split_once('?').into_iter().flat_map(|(_, options)| options.split('&')) {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        let setting = match name {
            "ready" => &mut ready,
            "prefer-ready" => &mut prefer_ready,
            _ => return Err(format!("has the unknown option {name:?}; there are ready and prefer-ready").into()),
        };
        let Ok(value) = value.parse() else {
            return Err(format!(
                "has a {name} that is neither true nor false; write pod?{name}=true or pod?{name}=false"
            )
            .into());
        };
        if setting.replace(value).is_some() {
            return Err(format!("has the option {name} twice; leave one out").into());
        }
    }
    let PodOptions { needs_ready, prefers_ready } = PodOptions::default();
    Ok(PodOptions { needs_ready: ready.unwrap_or(needs_ready), prefers_ready: prefer_ready.unwrap_or(prefers_ready) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_option_has_its_default_and_a_wrong_one_is_named() {
        for (text, needs_ready, prefers_ready) in [
            ("pod", false, true),
            ("pod?ready=false", false, true),
            ("pod?ready=true", true, true),
            ("pod?prefer-ready=false", false, false),
            ("pod?prefer-ready=false&ready=true", true, false),
        ] {
            assert!(is_pod(text) && parse_pod(text) == Ok(PodOptions { needs_ready, prefers_ready }), "{text}");
        }
        for (text, fault) in [
            ("pod?ready", "write pod?ready=true"),
            ("pod?prefer-ready=no", "neither true nor false"),
            ("pod?ready=true&ready=false", "twice"),
            ("pod?max-age=1s", "unknown option \"max-age\"; there are ready and prefer-ready"),
        ] {
            assert!(is_pod(text) && parse_pod(text).is_err_and(|why| why.contains(fault)), "{text}");
        }
        for other in ["pods", "pod:", "pod://web-0", "http://pod"] {
            assert!(!is_pod(other), "{other}");
        }
    }
}
