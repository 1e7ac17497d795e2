"""A sidecar for tests of guarded code. It needs no program and no socket."""

from typing import Literal

from ._fake import LEADERSHIP, Link, Replica
from ._requests import Contact
from ._settings import Address
from ._sidecar import Sidecar, default

__all__ = ["LEADERSHIP", "FakeSidecar"]


class FakeSidecar(Sidecar):
    """Grants everything, as a lone replica does, until the test says otherwise. Each call of a job is a new run.

    In a `with` block it also serves the module's own calls, such as `bellwether.lock`, and functions that they have
    decorated. `name` is that of a lock, a job or a group of shards, or LEADERSHIP. Without it, all rights are meant.
    """

    def __init__(self) -> None:
        super().__init__()
        self._replica = replica = Replica()
        address = Address("FakeSidecar", "", "")
        self._stand_in = Contact(address, self._start_timeout, lambda _: Link(replica), Replica.VALIDITY)
        self._replaced: list[Contact | None] = []

    def __enter__(self) -> FakeSidecar:
        self._replaced.append(default._stand_in)
        default._stand_in = self._stand_in
        return self

    def __exit__(self, kind: object, error: object, traceback: object) -> None:
        default._stand_in = self._replaced.pop()

    def refuse(self, name: str | None = None) -> None:
        """Another replica gets the right next: leadership, locks and shards wait, and a job is skipped."""
        self._replica.set_refused(name, True)

    def take_away(self, name: str | None = None) -> None:
        """Refuses the right, and returns when its present holds have ended."""
        self._replica.take_away(name)

    def grant(self, name: str | None = None) -> None:
        """Ends a refusal. Calls that wait get the right at once, in a higher term."""
        self._replica.set_refused(name, False)

    def runs(self, job: str) -> list[Literal["running", "succeeded", "failed", "lost"]]:
        """How each run of the job has ended, the oldest first."""
        return self._replica.runs(job)
