"""Who has cancelled the work, and how often it is cancelled."""

import asyncio
import sys
from contextlib import suppress
from contextvars import ContextVar
from typing import Any
from unittest.mock import patch

from scripted import LONG, PATIENCE, Case

import bellwether
from bellwether.testing import LEADERSHIP, FakeSidecar

# Several times as long as the package needs to see `stop`.
MOMENT = 0.15
KINDS = ("leadership", "job", "shards", "lock", "block")


class Cancellations(Case):
    def calls(self) -> dict[str, Any]:
        """Call it in the loop."""
        self.fake, self.stop, self.began = FakeSidecar(), asyncio.Event(), asyncio.Event()
        self.steps: list[str] = []

        def block(work: Any) -> Any:
            async def call() -> None:
                async with self.fake.leadership(stop=self.stop):
                    await work()

            return call

        return {
            "leadership": self.fake.leadership(stop=self.stop),
            "job": self.fake.once("a", every=60, stop=self.stop),
            "shards": self.fake.shards("a", 1, stop=self.stop),
            "lock": self.fake.lock("a", stop=self.stop),
            "block": block,
        }

    async def start(self, kind: str, work: Any) -> asyncio.Task[Any]:
        task = asyncio.create_task(self.calls()[kind](work)())
        await self.began.wait()
        return task

    async def sleep(self) -> None:
        self.hold = bellwether.current()
        self.began.set()
        await asyncio.sleep(PATIENCE / 10)

    async def clean_up(self, duration: float = MOMENT) -> None:
        try:
            await self.sleep()
        finally:
            self.steps.append("cleans up")
            self.began.set()
            await asyncio.sleep(duration)
            self.steps.append("has cleaned up")

    async def end(self, task: asyncio.Task[Any]) -> None:
        await asyncio.wait([task], timeout=PATIENCE)
        self.assertTrue(task.cancelled(), task)

    def test_a_cancellation_that_nobody_has_asked_for_is_a_failure(self) -> None:
        async def work() -> None:
            child = asyncio.create_task(asyncio.sleep(LONG))
            child.cancel()
            await child

        async def call(kind: str) -> None:
            await self.calls()[kind](work)()

        self.assertRaises(bellwether.Error, asyncio.run, call("leadership"))
        self.assertRaises(bellwether.Error, self.fake.leadership()(lambda: asyncio.run(work())))
        self.assertRaises(asyncio.CancelledError, asyncio.run, call("job"))
        self.assertEqual((self.fake.runs("a"), len(self.logged_errors)), (["failed"], 3))
        for kind in ("lock", "block"):
            self.assertRaises(asyncio.CancelledError, asyncio.run, call(kind))
        self.assertEqual(len(self.logged_errors), 5)

    def test_a_stop_through_the_work_s_own_task_is_no_failure(self) -> None:
        async def work() -> None:
            task: Any = asyncio.current_task()
            asyncio.get_running_loop().call_soon(task.cancel)
            await self.sleep()

        async def call(kind: str) -> None:
            await self.end(await self.start(kind, work))

        for kind in ("leadership", "job"):
            asyncio.run(call(kind))
        self.assertEqual((self.fake.runs("a"), self.warnings), (["lost"], []))

    def test_work_that_swallows_a_cancellation_is_stopped_all_the_same(self) -> None:
        async def work() -> None:
            with suppress(asyncio.CancelledError):
                await self.sleep()
            self.fake.take_away(LEADERSHIP)

        async def cancel(kind: str) -> None:
            task = await self.start(kind, work)
            task.cancel()
            await asyncio.wait_for(task, PATIENCE)

        for kind in ("leadership", "job"):
            asyncio.run(cancel(kind))
        self.assertEqual((self.fake.runs("a"), self.warnings), (["lost"], []))

    def test_an_error_after_a_cancellation_does_not_replace_it(self) -> None:
        async def work() -> None:
            try:
                await self.sleep()
            finally:
                raise KeyError

        async def cancel(kind: str) -> None:
            task = await self.start(kind, work)
            task.cancel()
            await self.end(task)

        for kind in KINDS[:4]:
            with self.subTest(kind):
                asyncio.run(cancel(kind))
                self.assertIsInstance(self.logged_errors.pop(), KeyError)

    def test_a_second_cancellation_ends_a_clean_up_that_hangs(self) -> None:
        async def cancel(kind: str) -> None:
            task = await self.start(kind, slow)
            task.cancel()
            await asyncio.sleep(MOMENT)
            task.cancel()
            await self.end(task)
            self.assertEqual(self.steps, ["cleans up"])

        async def slow() -> None:
            await self.clean_up(PATIENCE / 30)

        for kind in KINDS:
            with self.subTest(kind):
                asyncio.run(cancel(kind))

    def test_a_clean_up_that_hangs_is_logged(self) -> None:
        async def work() -> None:
            try:
                await self.sleep()
            finally:
                await asyncio.sleep(MOMENT)

        async def cancel() -> None:
            task = await self.start("shards", work)
            task.cancel()
            await self.end(task)

        self.patch("bellwether._tasks.SLOW_CLEAN_UP", 0)
        asyncio.run(cancel())
        self.assertRegex(" ".join(self.warnings), "shard 0.*has not returned")

    def test_a_cancellation_arrives_while_a_child_cleans_up_after_a_timeout(self) -> None:
        async def child() -> None:
            try:
                raise asyncio.CancelledError
            except asyncio.CancelledError:
                await self.sleep()
            self.steps.append("goes on")

        async def work() -> None:
            await asyncio.gather(child())

        async def cancel(kind: str) -> None:
            task = await self.start(kind, work)
            task.cancel()
            await self.end(task)
            self.assertEqual(self.steps, [])

        for kind in KINDS:
            with self.subTest(kind):
                asyncio.run(cancel(kind))

    def test_the_caller_gets_the_context_variables_of_a_job(self) -> None:
        async def work() -> None:
            variable.set("the job's")

        async def call() -> str:
            await self.calls()["job"](work)()
            return variable.get()

        variable = ContextVar("variable", default="")
        self.assertEqual(asyncio.run(call()), "the job's")

    def test_the_error_of_a_task_group_is_a_failure(self) -> None:
        async def fail() -> None:
            raise KeyError

        async def work() -> None:
            async with asyncio.TaskGroup() as group:
                group.create_task(fail())

        async def call() -> None:
            await self.calls()["job"](work)()

        self.assertRaisesRegex(Exception, "TaskGroup", asyncio.run, call())
        self.assertEqual(self.fake.runs("a"), ["failed"])

    async def catch_the_error_of_a_task_group(self) -> None:
        async def fail() -> None:
            raise KeyError

        with suppress(Exception):
            async with asyncio.TaskGroup() as group:
                group.create_task(fail())

    @patch("bellwether._tasks.SLOW_CLEAN_UP", MOMENT)
    def test_an_error_of_a_task_group_that_the_work_catches_is_no_stop(self) -> None:
        async def job() -> None:
            await self.calls()["job"](self.catch_the_error_of_a_task_group)()

        async def work() -> None:
            await self.catch_the_error_of_a_task_group()
            helper = asyncio.create_task(asyncio.sleep(LONG))
            try:
                await self.sleep()
            finally:
                helper.cancel()
                await helper

        async def lose_the_lead_and_stop() -> None:
            task = await self.start("leadership", work)
            self.began.clear()
            self.fake.take_away()
            self.fake.grant()
            await asyncio.wait_for(self.began.wait(), PATIENCE)
            task.cancel()
            await self.end(task)

        asyncio.run(job())
        self.assertEqual(self.fake.runs("a"), ["succeeded"])
        asyncio.run(lose_the_lead_and_stop())

    def leads_again_after_a_loss(self, work: Any) -> None:
        async def lose() -> None:
            task = await self.start("leadership", work)
            self.began.clear()
            self.fake.take_away()
            self.fake.grant()
            await asyncio.wait_for(self.began.wait(), PATIENCE / 10)
            self.stop.set()
            await task

        asyncio.run(lose())

    def test_a_task_group_that_fails_in_the_clean_up_after_a_loss_is_no_stop(self) -> None:
        async def fail() -> None:
            raise KeyError

        async def work() -> None:
            try:
                await self.sleep()
            finally:
                async with asyncio.TaskGroup() as group:
                    group.create_task(fail())

        self.leads_again_after_a_loss(work)

    @patch("bellwether._tasks.SLOW_CLEAN_UP", MOMENT)
    def test_a_loss_is_no_stop_although_gather_drops_its_message(self) -> None:
        async def child() -> None:
            with suppress(asyncio.CancelledError):
                await self.sleep()

        async def work() -> None:
            await self.catch_the_error_of_a_task_group()
            await asyncio.gather(child(), return_exceptions=True)

        self.leads_again_after_a_loss(work)

    def test_a_wrapped_error_of_the_clean_up_does_not_replace_a_cancellation(self) -> None:
        async def work() -> None:
            try:
                await self.sleep()
            finally:
                try:
                    raise ConnectionError
                except OSError as error:
                    raise KeyError from error

        async def cancel() -> None:
            task = await self.start("job", work)
            task.cancel()
            await self.end(task)

        asyncio.run(cancel())
        self.assertEqual(self.fake.runs("a"), ["lost"])

    def test_a_cancelled_call_ends_although_its_clean_up_loses_the_lead_and_times_out(self) -> None:
        async def work() -> None:
            try:
                await self.sleep()
            finally:
                self.fake.take_away()
                await asyncio.wait_for(asyncio.sleep(LONG), 0.01)

        async def cancel() -> None:
            task = await self.start("leadership", work)
            task.cancel()
            await asyncio.wait([task], timeout=PATIENCE / 10)
            self.assertTrue(task.done())
            await asyncio.gather(task, return_exceptions=True)

        asyncio.run(cancel())

    def test_a_timeout_after_such_an_error_and_a_loss_does_not_end_the_call(self) -> None:
        async def work() -> None:
            await self.catch_the_error_of_a_task_group()
            async with asyncio.timeout(None) as timeout:
                bellwether.current().on_lost(lambda: loop.call_soon_threadsafe(timeout.reschedule, 0))
                loop = asyncio.get_running_loop()
                await self.sleep()

        self.leads_again_after_a_loss(work)

    def test_a_cancelled_call_ends_although_the_lead_is_lost_and_a_child_fails(self) -> None:
        async def child() -> None:
            try:
                await self.sleep()
            finally:
                await asyncio.sleep(MOMENT)
                raise KeyError

        async def work() -> None:
            async with asyncio.TaskGroup() as group:
                group.create_task(child())

        async def end(order: int) -> None:
            task = await self.start("leadership", work)
            for step in (self.fake.take_away, task.cancel)[::order]:
                step()
                await asyncio.sleep(MOMENT / 5)
            await asyncio.wait([task], timeout=PATIENCE / 10)
            self.assertTrue(task.done())
            await asyncio.gather(task, return_exceptions=True)

        for order in (1, -1):
            with self.subTest(order):
                asyncio.run(end(order))

    def test_a_cancelled_call_ends_although_the_lead_is_lost_and_it_raises_a_group_as_anyio_does(self) -> None:
        async def work() -> None:
            try:
                await self.sleep()
            except asyncio.CancelledError:
                self.fake.take_away()
            raise ExceptionGroup("children", [KeyError()])

        async def end() -> None:
            task = await self.start("leadership", work)
            task.cancel()
            await asyncio.wait([task], timeout=PATIENCE / 10)
            self.assertTrue(task.done())
            await asyncio.gather(task, return_exceptions=True)

        asyncio.run(end())

    def test_a_timeout_after_such_an_error_is_a_failure(self) -> None:
        async def work() -> None:
            await self.catch_the_error_of_a_task_group()
            async with asyncio.timeout(0):
                await self.sleep()

        async def job() -> None:
            await self.calls()["job"](work)()

        self.assertRaises(TimeoutError, asyncio.run, job())
        self.assertEqual(self.fake.runs("a"), ["failed"])

    def test_a_stop_counts_although_the_clean_up_then_times_out(self) -> None:
        async def wait() -> None:
            await asyncio.wait_for(asyncio.sleep(LONG), 0.01)

        async def read_a_socket() -> None:
            raise TimeoutError

        async def cancel(close: Any) -> None:
            async def work() -> None:
                try:
                    await self.sleep()
                finally:
                    await close()

            task = await self.start("job", work)
            task.cancel()
            await task

        for close in (wait, read_a_socket):
            with self.subTest(close.__name__):
                self.assertRaises(asyncio.CancelledError, asyncio.run, cancel(close))
                self.assertEqual(self.fake.runs("a"), ["lost"])

    def test_the_error_of_a_nested_task_group_is_a_failure(self) -> None:
        async def fail() -> None:
            raise KeyError

        async def serve() -> None:
            async with asyncio.TaskGroup() as group:
                group.create_task(fail())
                await asyncio.sleep(LONG)

        async def work() -> None:
            async with asyncio.TaskGroup() as group:
                group.create_task(serve())

        async def job() -> None:
            await self.calls()["job"](work)()

        self.assertRaisesRegex(Exception, "TaskGroup", asyncio.run, job())
        self.assertEqual(self.fake.runs("a"), ["failed"])

    def test_a_stop_counts_although_the_end_of_a_block_then_times_out(self) -> None:
        class Connection:
            def __enter__(self) -> None:
                pass

            def __exit__(self, *_: object) -> None:
                raise TimeoutError

        async def work() -> None:
            with Connection():
                await self.sleep()

        async def cancel() -> None:
            task = await self.start("job", work)
            task.cancel()
            await task

        self.assertRaises(asyncio.CancelledError, asyncio.run, cancel())
        self.assertEqual(self.fake.runs("a"), ["lost"])

    def test_a_stop_counts_although_a_child_of_a_task_group_then_fails(self) -> None:
        async def child() -> None:
            try:
                await self.sleep()
            finally:
                raise KeyError

        async def work() -> None:
            async with asyncio.TaskGroup() as group:
                group.create_task(child())

        async def cancel() -> None:
            task = await self.start("job", work)
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

        asyncio.run(cancel())
        self.assertEqual(self.fake.runs("a"), ["lost"])

    def test_a_loss_is_told_again_if_a_library_takes_its_cancellation_back(self) -> None:
        async def work() -> None:
            with suppress(asyncio.CancelledError):
                await self.sleep()
            task: Any = asyncio.current_task()
            task.uncancel()
            await self.sleep()
            self.steps.append("goes on")

        async def lose() -> None:
            task = await self.start("lock", work)
            self.fake.take_away()
            await task

        self.assertRaises(bellwether.Lost, asyncio.run, lose())
        self.assertEqual(self.steps, [])

    @patch("bellwether._tasks.SLOW_CLEAN_UP", MOMENT)
    def test_a_cancellation_whose_clean_up_is_cut_by_a_loss_still_ends_the_call(self) -> None:
        async def cancel() -> None:
            task = await self.start("leadership", work)
            self.began.clear()
            task.cancel()
            await self.began.wait()
            self.fake.take_away()
            await self.end(task)

        async def work() -> None:
            await self.clean_up(LONG)

        asyncio.run(cancel())

    def test_the_end_of_the_loop_a_stop_and_a_loss_do_not_cut_a_clean_up(self) -> None:
        async def in_child() -> None:
            await asyncio.gather(self.clean_up())

        async def cancel(kind: str, work: Any) -> None:
            task = await self.start(kind, work)
            task.cancel()
            self.stop.set() if work is in_child else self.fake.take_away()
            await self.end(task)

        for kind in KINDS:
            for main in (self.start(kind, self.clean_up), cancel(kind, self.clean_up), cancel(kind, in_child)):
                with self.subTest(kind):
                    asyncio.run(main)
                    self.assertEqual((self.steps, self.logged_errors), (["cleans up", "has cleaned up"], []))

    def test_a_clean_up_is_cut_when_the_last_answer_expires(self) -> None:
        async def cancel(kind: str) -> None:
            task = await self.start(kind, slow)
            self.began.clear()
            task.cancel()
            await self.began.wait()
            self.fake.take_away()
            self.skipped += 1000 * LONG
            await asyncio.wait([task], timeout=PATIENCE)
            self.assertEqual((self.steps, task.done()), (["cleans up"], True))
            with suppress(asyncio.CancelledError, bellwether.Lost):
                task.result()

        async def slow() -> None:
            await self.clean_up(PATIENCE / 10)

        for kind in ("leadership", "job", "lock", "block"):
            with self.subTest(kind):
                asyncio.run(cancel(kind))

    def test_a_block_within_a_clean_up_is_told_of_its_loss(self) -> None:
        async def main() -> None:
            try:
                raise asyncio.CancelledError
            except asyncio.CancelledError:
                async with fake.leadership():
                    fake.take_away()
                    await asyncio.sleep(PATIENCE / 10)
                    self.fail()

        fake = FakeSidecar()
        asyncio.run(main())

    def test_a_job_s_own_exit_is_a_success_in_any_loop(self) -> None:
        async def work() -> None:
            sys.exit(0)

        fake, loop = FakeSidecar(), asyncio.new_event_loop()
        self.addCleanup(loop.close)
        self.assertRaises(SystemExit, loop.run_until_complete, fake.once("a", every=60)(work)())
        self.assertEqual(fake.runs("a"), ["succeeded"])
