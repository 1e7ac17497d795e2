"""anyio, and so Starlette, repeats a cancellation until the task has left the scope."""

from typing import Any

import anyio
from scripted import Case, yes


class Scopes(Case):
    def test_a_shielded_clean_up_finishes_before_the_right_is_given_back(self) -> None:
        async def work(scope: anyio.CancelScope) -> None:
            try:
                scope.cancel()
                await anyio.sleep_forever()
            finally:
                with anyio.CancelScope(shield=True):
                    await anyio.sleep(0.15)
                    cleaned.append(len(self.given_back()))

        async def cancel(call: Any) -> bool:
            with anyio.CancelScope() as scope:
                await call(scope)
            return scope.cancelled_caught

        cleaned: list[int] = []
        sidecar = self.sidecar
        for decorate in (sidecar.leadership(), sidecar.lock("a"), sidecar.once("a", every=60), sidecar.shards("a", 1)):
            self.script = [yes(shards=[{"index": 0, "term": 1}], stopping=[])]
            self.assertTrue(anyio.run(cancel, decorate(work)))
        self.assertEqual((cleaned, self.outcomes()[0]), ([0, 1, 2, 3], "cancelled"))

    def test_a_scope_does_not_cut_a_shielded_section(self) -> None:
        async def work(scope: anyio.CancelScope) -> None:
            with anyio.CancelScope(shield=True):
                scope.cancel()
                await anyio.sleep(0.05)
                finished.append(len(self.given_back()))
            await anyio.sleep_forever()

        async def cancel(call: Any) -> None:
            with anyio.CancelScope() as scope:
                await call(scope)

        finished: list[int] = []
        calls: list[Any] = [self.sidecar.lock("a"), self.sidecar.once("a", every=60), self.sidecar.leadership()]
        for decorate in calls:
            self.script = [yes()]
            anyio.run(cancel, decorate(work))
        self.assertEqual(finished, list(range(len(calls))))
