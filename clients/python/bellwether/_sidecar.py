"""The calls of the package."""

import math
import os
import zlib

from . import _settings as check
from ._errors import SettingError, log_giving_up
from ._forms import Job, Leadership, Lock
from ._membership import Membership
from ._requests import Contact
from ._rights import Leader, NamedLock, Repeat, Run
from ._settings import HOUR, Duration
from ._shard_forms import Shards
from ._stop import Event

DEFAULT_API = "http://127.0.0.1:4040"
# The sidecar's limits for `of`.
MOST_HOLDERS, MOST_SHARDS = 1024, 10_240
# It is also the time that Kubernetes gives a pod to stop.
STOP_WITHIN = 30


def shard_of(key: str, of: int) -> int:
    """The index of the shard that `key` belongs to. It is the same in each language."""
    try:
        data = str.encode(key)
    except TypeError, UnicodeError:
        raise SettingError(f"key: {key!r} is not allowed; give text, such as str(number)") from None
    return zlib.crc32(data) % check.count(of, MOST_SHARDS)


class Sidecar:
    """A sidecar's local API. Threads, tasks and forked processes can share this object.

    `api` is `http://host:port` or `unix:/path`. Without it, each call reads the variable BELLWETHER_API.
    While the sidecar has never answered, a call raises Unavailable after `start_timeout`.
    Durations are seconds or a timedelta. Setting the event `stop` ends a call's wait, or its hold.
    """

    def __init__(self, api: str | None = None, start_timeout: Duration = 10) -> None:
        self._address = None if api is None else check.address("api", api)
        self._start_timeout = check.seconds("start_timeout", start_timeout)
        self._last: Contact | None = None
        self._stand_in: Contact | None = None

    def leadership(self, *, stop_within: Duration = STOP_WITHIN, stop: Event | None = None) -> Leadership:
        """Waits until this process is the one leader among all processes of all replicas.

        A loss is no error. A `with` block ends for good. A decorated function is called again in each new hold,
        until it returns or raises an error while its hold lasts. All functions share one leadership.
        After `stop` the function returns None, and a `with` block that has not begun raises Stopped.

        When the sidecar resigns or shuts down, the hold ends at once. The next leader then waits until the work has
        returned, for at most `stop_within` and the sidecar's --drain-timeout.
        """
        to_stop = check.seconds("stop_within", stop_within, 0, HOUR)
        return Leadership(lambda: Leader(self._contact(), to_stop), check.event(stop))

    def lock(
        self,
        name: str,
        wait: Duration | None = None,
        of: int = 1,
        valid_for: Duration = 5,
        *,
        stop: Event | None = None,
    ) -> Lock:
        """Holds a lock, of which up to `of` holders can have one place each. It is not re-entrant.

        Raises Busy after `wait`, which has no limit by default, and Lost if the hold ends before the work does.
        Raises Stopped after `stop`. If this process dies, the lock stays taken for `valid_for`.
        """
        name, of = check.free_name("name", name), check.count(of, MOST_HOLDERS)
        longest = math.inf if wait is None else check.seconds("wait", wait)
        validity = check.seconds("valid_for", valid_for, 0.01, HOUR)
        return Lock(lambda: NamedLock(self._contact(), name, longest, of, validity), check.event(stop))

    def once(
        self,
        name: str,
        schedule: str | None = None,
        *,
        timezone: str | None = None,
        every: Duration | None = None,
        ttl: Duration = 30,
        retry_failed: bool = False,
        stop: Event | None = None,
    ) -> Job:
        """Decorates a job that every process calls when it is due. One runs it, and the others get None.

        Give the scheduler's `schedule` (a crontab's five fields) and `timezone`, or its interval as `every`.
        Raises Lost if the hold ends before the work does. A run that is not renewed for `ttl` counts as lost.
        So does one that `stop` ends, and the call raises Stopped.

        With `retry_failed`, a call repeats a run that has failed. It raises Lost if it finds a lost one,
        and Busy if the previous one still runs.
        The decorated function's `again` repeats the last run in any case, or raises Busy.
        """
        name, times = check.job_name(name), check.job_times(schedule, timezone, every)
        validity = check.seconds("ttl", ttl, 2, HOUR)
        usual = Repeat.FAILED if check.switch("retry_failed", retry_failed) else None

        def new_run(repeat: Repeat | None, command_hash: str) -> Run:
            return Run(self._contact(), name, times, validity, repeat, command_hash)

        return Job(new_run, usual, check.event(stop))

    def shards(
        self,
        group: str,
        of: int,
        valid_for: Duration = 5,
        *,
        stop_within: Duration = STOP_WITHIN,
        max_concurrent: int | None = None,
        stop: Event | None = None,
    ) -> Shards:
        """Decorates the work for one shard. A call runs it for each shard that this process owns, in a thread or task.

        `current().index` is the shard. Work that returns or fails is called again after a pause. The call ends when
        `stop` is set, or when it is interrupted or cancelled. It then ends all holds, and waits for the work.

        A shard that must move waits for its work for up to `stop_within`. With `max_concurrent`, at most so many calls
        of the work run at once and the shards take turns, so the work must return after each round.
        """
        group, of = check.free_name("group", group), check.count(of, MOST_SHARDS)
        validity = check.seconds("valid_for", valid_for, 1, HOUR)
        to_stop = check.seconds("stop_within", stop_within, 0, HOUR)
        most = check.limit("max_concurrent", max_concurrent)
        return Shards(lambda: Membership(self._contact(), group, of, validity, to_stop), most, check.event(stop))

    def _contact(self) -> Contact:
        if self._stand_in:
            return self._stand_in
        try:
            address = self._address or check.address("BELLWETHER_API", os.environ.get("BELLWETHER_API") or DEFAULT_API)
        except SettingError as error:
            log_giving_up(error)
            raise
        contact = self._last
        if contact is None or contact.address != address:
            contact = self._last = Contact(address, self._start_timeout)
        return contact


# It serves the module's own calls.
default = Sidecar()
