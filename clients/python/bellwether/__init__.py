"""Leadership, locks, scheduled jobs and shards from a Bellwether sidecar."""

from ._blocks import current
from ._errors import Busy, Error, Lost, SettingError, Unavailable
from ._hold import Hold
from ._sidecar import Sidecar, shard_of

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
    "shard_of",
    "shards",
]

_default = Sidecar()
leadership = _default.leadership
lock = _default.lock
once = _default.once
shards = _default.shards
