//! Credentials that have worked can be refused for a while, because the server and the files do not change at the same moment.

use std::time::Duration;

use bellwether_process::mutex::Mutex;
use bellwether_types::time::Instant;

/// A kubelet needs up to a minute and a half to bring a changed Secret into a pod.
const ROTATION_MAX: Duration = Duration::from_secs(120);

/// Tells a refusal that may still pass from a final one.
#[derive(Default)]
pub struct Rotation {
    state: Mutex<State>,
}

#[derive(Clone, Copy, Default)]
enum State {
    #[default]
    NeverAccepted,
    Accepted,
    RefusedSince(Instant),
}

impl Rotation {
    /// The server has accepted the credentials.
    pub fn on_accepted(&self) {
        *self.state.lock() = State::Accepted;
    }

    /// Returns whether the refusal may still pass. A wrong setting never does, so it is reported at once.
    pub fn on_refused(&self, now: Instant) -> bool {
        let mut state = self.state.lock();
        match *state {
            State::NeverAccepted => false,
            State::Accepted => {
                *state = State::RefusedSince(now);
                true
            }
            State::RefusedSince(first) => now.since(first) < ROTATION_MAX,
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_process::clock;

    use super::*;

    #[test]
    fn only_credentials_that_have_worked_get_time_and_each_rotation_gets_it_anew() {
        let (rotation, start) = (Rotation::default(), clock::now().boot);
        assert!(!rotation.on_refused(start));
        for first in [start, start.after(ROTATION_MAX * 2)] {
            rotation.on_accepted();
            assert!(rotation.on_refused(first) && rotation.on_refused(first.after(ROTATION_MAX / 2)));
            assert!(!rotation.on_refused(first.after(ROTATION_MAX)));
        }
    }
}
