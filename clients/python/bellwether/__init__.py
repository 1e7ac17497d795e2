"""Leadership, locks and scheduled jobs from a Bellwether sidecar."""

from ._blocks import current
from ._errors import Busy, Error, Lost, SettingError, Unavailable
from ._hold import Hold
from ._sidecar import Sidecar

__all__ = [
    "Busy",
    "Error",
    "Hold",
    "Lost",
    "SettingError",
    "Sidecar",
    "Unavailable",
    "current",
    "leadership",
    "lock",
    "once",
]

_default = Sidecar()
leadership = _default.leadership
lock = _default.lock
once = _default.once
