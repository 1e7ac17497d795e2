"""How the package reports trouble."""

import logging

log = logging.getLogger("bellwether")


class Error(Exception):
    """The base of this package's errors."""


class SettingError(Error):
    """This can never work: an argument or the address is wrong, or the sidecar refuses or is too old."""


class Unavailable(Error):
    """The sidecar does not answer, or cannot reach its store. The work has not started."""


class Busy(Error):
    """Others held the lock for the whole wait. `holder` names the replica of one of them."""

    holder: str


class Lost(Error):
    """The hold ended before the work returned, so another process may have worked at the same time."""
