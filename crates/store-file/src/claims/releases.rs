//! The watch for released claims and new members, and for the end of a command's process.

use std::collections::HashMap;
use std::time::Duration;

use bellwether_locks::{LockName, WAITERS_MAX, WatchReport};
use bellwether_process::mutex::Mutex;
use bellwether_store::Releases;
use bellwether_store::formats::claim::name_hash;
use futures_util::{StreamExt as _, stream};
use nix::libc;
use nix::sys::inotify::{AddWatchFlags, InotifyEvent};
use tokio::sync::Notify;
use tokio::time::sleep;

use super::{FileClaims, entries};
use crate::watch::REREAD_PAUSES;

/// Nobody says when a wait is over, so the names are forgotten all at once. With this many, that is rare.
const WANTED_MAX: usize = 2 * WAITERS_MAX;

/// A claim moves its folder here, and a release removes it. A command that ends in order has removed its sign of life
/// before it closes that, and `IN_EXCL_UNLINK` leaves such files out.
pub(super) const EVENTS: AddWatchFlags = AddWatchFlags::IN_DELETE
    .union(AddWatchFlags::IN_MOVED_TO)
    .union(AddWatchFlags::IN_CLOSE_WRITE)
    .union(AddWatchFlags::IN_MOVE_SELF)
    .union(AddWatchFlags::IN_DONT_FOLLOW)
    .union(AddWatchFlags::from_bits_retain(libc::IN_EXCL_UNLINK));

/// The names that were read with `waits` or for a group, by their hashes. An event has only the hash.
#[derive(Default)]
pub(super) struct Wanted {
    names: Mutex<HashMap<String, LockName>>,
    forgotten: Notify,
}

impl Wanted {
    pub(super) fn add(&self, name: &LockName) {
        let (hash, mut names) = (name_hash(name), self.names.lock());
        if names.len() == WANTED_MAX && !names.contains_key(&hash) {
            names.clear();
            self.forgotten.notify_one();
        }
        names.insert(hash, name.clone());
    }

    fn report(&self, event: &InotifyEvent) -> Option<WatchReport> {
        let (hash, index) = entries::claim_in(event.name.as_ref()?.to_str()?)?;
        let slot = self.names.lock().get(hash)?.slot(index);
        if event.mask.contains(AddWatchFlags::IN_MOVED_TO) {
            WatchReport::of_claim(&slot)
        } else {
            Some(WatchReport::Released(slot, None))
        }
    }
}

pub(super) fn watch(claims: &FileClaims) -> Releases<'_> {
    let begin = async move {
        claims.watcher.start(&claims.for_upkeep).await.ok()?;
        claims.watcher.skip_events();
        let later = stream::unfold(&[][..], move |pauses| next_reports(claims, pauses));
        Some(stream::iter([WatchReport::Began]).chain(later.flat_map(stream::iter)))
    };
    stream::once(begin).flat_map(stream::iter).flatten().boxed()
}

/// Waiters read again after each of the `pauses`. `None`: the folder was removed or moved, so the watch ends.
async fn next_reports(
    claims: &FileClaims,
    pauses: &'static [Duration],
) -> Option<(Vec<WatchReport>, &'static [Duration])> {
    let events = tokio::select! {
        events = claims.watcher.next_events() => events.ok()?,
        () = claims.wanted.forgotten.notified() => return Some((vec![WatchReport::Began], pauses)),
        () = async { sleep(pauses[0]).await }, if !pauses.is_empty() => return Some((vec![WatchReport::Began], &pauses[1..])),
    };
    let has = |flags| events.iter().any(|event| event.mask.intersects(flags));
    if has(AddWatchFlags::IN_IGNORED | AddWatchFlags::IN_MOVE_SELF) {
        return None;
    }
    let mut reports: Vec<_> = events.iter().filter_map(|event| claims.wanted.report(event)).collect();
    // Signs of life are the only files in this folder that are written.
    if has(AddWatchFlags::IN_CLOSE_WRITE | AddWatchFlags::IN_Q_OVERFLOW) {
        reports.push(WatchReport::Began);
        return Some((reports, &REREAD_PAUSES));
    }
    Some((reports, pauses))
}
