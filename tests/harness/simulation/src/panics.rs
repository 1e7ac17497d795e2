//! A panic in a run is a violation of that run, with the place of the panic. The other runs continue.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook, take_hook};
use std::sync::Once;

use crate::Violation;

thread_local! {
    /// Whether this thread plays a scenario. If so, the message of a panic is kept and not printed.
    static PLAYING: Cell<bool> = const { Cell::new(false) };
    static PANIC_MESSAGE: RefCell<String> = const { RefCell::new(String::new()) };
}

pub(crate) fn catch(play: impl FnOnce()) -> Result<(), Violation> {
    install_panic_hook();
    PLAYING.set(true);
    let played = catch_unwind(AssertUnwindSafe(play));
    PLAYING.set(false);
    played.map_err(|_| Violation { invariant: "panic", what: PANIC_MESSAGE.take() })
}

/// The whole process has only one hook. It passes all other panics to the previous hook.
fn install_panic_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let others = take_hook();
        set_hook(Box::new(move |panic| {
            if PLAYING.get() {
                PANIC_MESSAGE.set(panic.to_string());
            } else {
                others(panic);
            }
        }));
    });
}

#[test]
fn a_panic_is_a_violation_with_its_message_and_place() {
    let Violation { invariant, what } = catch(|| panic!("illegal transition")).unwrap_err();
    assert!(invariant == "panic" && what.contains("illegal transition") && what.contains("panics.rs"), "{what}");
}
