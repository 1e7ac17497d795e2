"""A sidecar that steps down, and waits for the leader's work."""

import asyncio

from scripted import LONG, PATIENCE, Case, Reply, yes

STOPPING: Reply = 503, {"leading": False, "version": "v2", "waited_ms": 0, "stopping_for_ms": 3 * LONG * 1000}
# Several times as long as the package needs to cancel a task.
MOMENT = 0.15


class PlannedStops(Case):
    def test_the_hold_ends_at_once_and_the_requests_go_on_until_the_work_has_returned(self) -> None:
        self.script = [yes()]
        with self.sidecar.leadership() as hold:
            self.silence()(STOPPING)
            self.assertTrue(hold.wait(PATIENCE))
            self.silence()(STOPPING)
            self.silence()
            self.assertEqual((hold.remaining(), self.given_back()), (0, []))
        self.assertEqual([it.query.get("stop_within") for it in self.requests], [None, *["30000ms"] * 3, None])
        self.assertEqual(self.warnings, [])

    def test_the_clean_up_of_a_cancelled_task_may_outlast_the_last_200(self) -> None:
        self.assertEqual(self.clean_up(takes=MOMENT, limit=10 * LONG), ["cleaned up"])

    def test_a_clean_up_beyond_its_own_limit_is_cancelled_with_a_warning(self) -> None:
        self.assertEqual(self.clean_up(takes=PATIENCE, limit=MOMENT), [])
        self.assertIn("cancelling the work again", self.warnings[0])

    def clean_up(self, takes: float, limit: float) -> list[str]:
        steps = []

        @self.sidecar.leadership()
        async def lead() -> None:
            try:
                for task in asyncio.all_tasks():
                    task.cancel()
                await asyncio.sleep(LONG)
            finally:
                self.silence()(STOPPING)
                self.silence()
                self.skipped += LONG
                await asyncio.sleep(takes)
                steps.append("cleaned up")

        self.patch("bellwether._tasks.SLOW_CLEAN_UP", limit)
        self.script = [yes()]
        self.assertRaises(asyncio.CancelledError, asyncio.run, lead())
        return steps
