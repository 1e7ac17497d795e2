//! `--app-health pod`: the status of the pod shows whether its containers run.

use bellwether_process::input::{FaultPhrase, check_container_name};

use crate::health::PodOptions;

/// Whether this target means the pod.
pub(super) fn is_pod(text: &str) -> bool {
    text == "pod" || text.starts_with("pod?")
}

pub(super) fn parse_pod(text: &str) -> Result<PodOptions, FaultPhrase> {
    let (mut options, mut seen) = (PodOptions::default(), Vec::new());
    for option in text.split_once('?').into_iter().flat_map(|(_, options)| options.split('&')) {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        match name {
            _ if seen.contains(&name) => return Err(format!("has the option {name} twice; leave one out").into()),
            "ready" => options.needs_ready = parse_switch(name, value)?,
            "prefer-ready" => options.prefers_ready = parse_switch(name, value)?,
            "containers" => options.containers = Some(value.split(',').map(parse_container).collect::<Result<_, _>>()?),
            _ => {
                return Err(
                    format!("has the unknown option {name:?}; there are ready, prefer-ready and containers").into()
                );
            }
        }
        seen.push(name);
    }
    Ok(options)
}

fn parse_switch(name: &str, value: &str) -> Result<bool, FaultPhrase> {
    value.parse().map_err(|_| {
        format!("has a {name} that is neither true nor false; write pod?{name}=true or pod?{name}=false").into()
    })
}

fn parse_container(name: &str) -> Result<String, FaultPhrase> {
    if check_container_name(name).is_err() {
        return Err(format!(
            "has {name:?}, which cannot be the name of a container; write for example pod?containers=app,worker"
        )
        .into());
    }
    Ok(name.to_owned())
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
            assert!(
                is_pod(text) && parse_pod(text) == Ok(PodOptions { needs_ready, prefers_ready, containers: None }),
                "{text}"
            );
        }
        for (text, fault) in [
            ("pod?ready", "write pod?ready=true"),
            ("pod?prefer-ready=no", "neither true nor false"),
            ("pod?ready=true&ready=false", "twice"),
            ("pod?max-age=1s", "unknown option \"max-age\"; there are ready, prefer-ready and containers"),
            ("pod?containers=", "write for example pod?containers=app,worker"),
            ("pod?containers=app, worker", "\" worker\", which cannot be"),
        ] {
            assert!(is_pod(text) && parse_pod(text).is_err_and(|why| why.contains(fault)), "{text}");
        }
        for other in ["pods", "pod:", "pod://web-0", "http://pod"] {
            assert!(!is_pod(other), "{other}");
        }
    }
}
