"""A loss or a cancellation at each point of a block."""

import asyncio
import threading
from collections.abc import Callable, Coroutine
from typing import Any

from scripted import AWAY, LONG, OVER, PATIENCE, STANDBY, TAKEN, Case, Reply, yes

import bellwether


def in_loop(test: Callable[[Any], Coroutine[Any, Any, None]]) -> Callable[[Any], None]:
    return lambda self: asyncio.run(test(self))


async def work() -> None:
    await asyncio.sleep(10 * LONG)


class Tasks(Case):
    def lose(self, hold: bellwether.Hold, refusal: Reply = STANDBY) -> None:
        """Blocks the loop until the loss is in its queue."""
        told = threading.Event()
        hold.on_lost(told.set)
        self.silence()(refusal)
        self.assertTrue(told.wait(PATIENCE))

    async def assert_cancelled(self, task: asyncio.Task[Any]) -> None:
        await asyncio.wait([task], timeout=PATIENCE)
        self.assertTrue(task.cancelled(), task)

    @in_loop
    async def test_a_loss_ends_leadership_quietly_and_a_lock_with_lost(self) -> None:
        self.script = [yes()]
        async with self.sidecar.leadership() as hold:
            self.lose(hold)
            await work()
        self.script = [self.after(LONG / 4, yes())]
        with self.assertRaises(bellwether.Lost):
            async with self.sidecar.lock("a") as hold:
                self.lose(hold, OVER)
                await work()
        self.assertEqual(len(self.given_back()), 2)

    @in_loop
    async def test_a_loss_at_the_end_of_the_block_cancels_nothing_after_it(self) -> None:
        self.script = [yes()]
        async with self.sidecar.leadership() as hold:
            self.lose(hold)
        self.assertTrue(await asyncio.sleep(0, True))

    @in_loop
    async def test_the_outer_loss_passes_through_an_inner_block(self) -> None:
        self.script = [yes()]
        async with self.sidecar.leadership() as hold:
            self.unanswered.put(self.silence())
            self.script = [yes()]
            async with self.sidecar.lock("a"):
                self.lose(hold)
                await work()
            self.fail()
        self.assertEqual([request.path for request in self.given_back()], ["/locks/a", "/leader"])

    @in_loop
    async def test_a_cancellation_while_it_waits_gives_back(self) -> None:
        for decorate in (self.sidecar.leadership(), self.sidecar.lock("a"), self.sidecar.once("a", every=60)):
            task: asyncio.Task[None] = asyncio.create_task(decorate(work)())
            await asyncio.to_thread(self.silence)
            task.cancel()
            await self.assert_cancelled(task)
        self.assertEqual(self.exit_codes(), [None] * 3)

    @in_loop
    async def test_a_cancellation_that_meets_the_grant_gives_back(self) -> None:
        task = asyncio.create_task(self.sidecar.leadership()(work)())
        (await asyncio.to_thread(self.silence))(yes())
        self.silence()
        task.cancel()
        await self.assert_cancelled(task)
        self.assertEqual(len(self.given_back()), 1)

    @in_loop
    async def test_a_cancelled_job_does_not_insist_on_reporting_its_end(self) -> None:
        started = asyncio.Event()

        @self.sidecar.once("a", every=60, ttl=LONG)
        async def job() -> None:
            started.set()
            await work()

        self.script, self.endings = [yes()], [AWAY] * 9
        task = asyncio.create_task(job())
        await started.wait()
        task.cancel()
        await self.assert_cancelled(task)
        self.assertEqual(self.exit_codes(), [None])

    @in_loop
    async def test_a_cancellation_while_it_gives_back_is_raised_afterwards(self) -> None:
        self.delay_the_end_of_threads()
        self.script, self.endings = [yes()], [None, TAKEN]
        task = asyncio.create_task(self.sidecar.once("a", every=60, ttl=LONG)(asyncio.sleep)(0))
        await asyncio.to_thread(self.silence)
        task.cancel()
        await self.assert_cancelled(task)
        self.assertEqual((self.exit_codes(), self.warnings), (["0", "0"], []))

    @in_loop
    async def test_a_cancellation_during_a_loss_ends_the_leader_s_function(self) -> None:
        @self.sidecar.leadership()
        async def lead() -> None:
            self.lose(bellwether.current())
            try:
                await work()
            finally:
                task.cancel()
                await work()

        self.script = [yes()]
        task = asyncio.create_task(lead())
        await self.assert_cancelled(task)
        self.assertEqual(self.outcomes(), ["cancelled"])

    @in_loop
    async def test_the_error_of_the_work_is_logged_although_nobody_awaits_its_task(self) -> None:
        async def fail() -> None:
            raise KeyError

        for decorate in (self.sidecar.leadership(), self.sidecar.lock("a"), self.sidecar.once("a", every=60)):
            self.script, self.logged_errors = [yes()], []
            task: asyncio.Task[None] = asyncio.create_task(decorate(fail)())
            await asyncio.wait([task], timeout=PATIENCE)
            self.assertEqual(self.logged_errors, [task.exception()])
        self.assertEqual(self.outcomes()[0], "failed")

    @in_loop
    async def test_stop_cancels_the_work(self) -> None:
        async def stop_and_work() -> None:
            stop.set()
            await work()

        self.script, stop = [yes()], asyncio.Event()
        await self.sidecar.leadership(stop=stop)(stop_and_work)()
        self.script, stop = [yes()], asyncio.Event()
        with self.assertRaises(bellwether.Stopped):
            await self.sidecar.lock("a", stop=stop)(stop_and_work)()
        self.assertEqual(self.outcomes(), ["cancelled", None])

    @in_loop
    async def test_a_cancellation_wins_over_an_error_of_the_wait(self) -> None:
        task = asyncio.create_task(self.sidecar.lock("a")(work)())
        (await asyncio.to_thread(self.silence))((400, {"error": "no"}))
        task.cancel()
        await self.assert_cancelled(task)

    @in_loop
    async def test_a_timeout_at_the_moment_of_a_loss_is_not_swallowed(self) -> None:
        self.script = [yes()]
        with self.assertRaises(TimeoutError):
            async with asyncio.timeout(None) as timeout, self.sidecar.leadership() as hold:
                self.lose(hold)
                timeout.reschedule(0)
                await work()

    @in_loop
    async def test_a_loss_stops_a_task_group_before_giving_back_and_leaves_no_cancellation(self) -> None:
        async def child() -> None:
            try:
                self.lose(bellwether.current())
                await work()
            finally:
                await asyncio.sleep(0)
                self.assertEqual(self.given_back(), [])

        self.script = [yes()]
        async with self.sidecar.leadership(), asyncio.TaskGroup() as group:
            group.create_task(child())
        task = asyncio.current_task()
        self.assertEqual((task and task.cancelling(), len(self.given_back())), (0, 1))
