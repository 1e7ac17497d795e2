"""When a hold begins and ends, and what the sidecar is told."""

import asyncio
import math
import queue
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

from scripted import AWAY, HELD, LONG, OVER, PATIENCE, STANDBY, TAKEN, Case, Reply, yes

import bellwether

if TYPE_CHECKING:
    from decimal import Decimal


class Holds(Case):
    def test_a_late_yes_does_not_undo_the_end_but_the_renewals_go_on(self) -> None:
        self.script = [yes()]
        with self.sidecar.leadership() as hold:
            answer = self.silence()
            self.skipped += LONG / 2
            self.assertTrue(hold.valid())
            self.assertTrue(LONG / 4 < hold.remaining() <= LONG / 2)
            self.skipped += LONG / 4
            answer(yes(waited_ms=LONG * 750))
            self.silence()
            self.assertEqual((hold.valid(), hold.remaining(), hold.wait()), (False, 0, True))
            self.assertEqual(self.given_back(), [])
        self.assertEqual(len(self.given_back()), 1)

    def test_a_renewal_counts_from_its_sending(self) -> None:
        self.script = [yes(), self.after(LONG / 2, yes(waited_ms=LONG * 250))]
        with self.sidecar.leadership() as hold:
            self.silence()
            self.assertTrue(LONG / 2 < hold.remaining() <= LONG * 3 / 4)
        self.assertFalse(hold.valid())

    def test_the_loss_is_signalled_while_a_request_hangs(self) -> None:
        # A stall can use up a short answer, and the package then asks again.
        def short() -> Any:
            self.script.append(short)
            return None if "seen" in self.requests[-1].query else yes(valid_for_ms=100)

        self.script = [short]
        told = threading.Event()
        with self.sidecar.leadership() as hold:
            hold.on_lost(told.set)
            self.assertTrue(told.wait(PATIENCE))
        self.assertIn("not renewed in time", self.warnings[-1])

    def test_callbacks_run_only_for_a_loss_and_survive_each_other(self) -> None:
        self.script, calls = [yes()], []
        with self.sidecar.leadership() as hold:
            hold.on_lost(lambda: 1 / 0)
            hold.on_lost(lambda: calls.append(len(self.given_back())))
            self.silence()(STANDBY)
            hold.wait()
        hold.on_lost(lambda: calls.append(-1))
        self.script = [yes()]
        with self.sidecar.lock("a") as hold:
            hold.on_lost(lambda: calls.append(-2))
        self.assertEqual((calls, self.warnings), ([0, -1], ["a callback of on_lost has failed"]))

    def test_current_is_the_innermost_hold(self) -> None:
        self.script = [yes(), yes()]
        with self.sidecar.lock("a") as outer:
            with self.sidecar.lock("b") as inner:
                self.assertIs(bellwether.current(), inner)
            self.assertIs(bellwether.current(), outer)
        self.assertRaises(bellwether.SettingError, bellwether.current)


class Leadership(Case):
    def test_work_starts_only_with_a_fresh_and_long_answer(self) -> None:
        self.script = [STANDBY, yes(term=1, valid_for_ms=99), self.after(LONG, yes(term=2)), yes(term=3)]
        with self.sidecar.leadership() as hold:
            self.assertEqual(hold.term, 3)
        self.assertEqual([request.query.get("seen") for request in self.requests[:4]], [None, "v0", None, None])

    def test_answers_that_are_always_too_late_are_reported_once(self) -> None:
        self.script = [*[self.after(LONG, yes())] * 9, yes()]
        with self.sidecar.leadership():
            self.assertEqual(["before the work can start" in warning for warning in self.warnings], [True])

    def test_each_new_term_runs_the_function_again_as_a_new_owner(self) -> None:
        self.script, terms = [yes(term=1), None, yes(term=2), None, yes(term=3)], []
        changes = {1: yes(term=2), 2: yes(term=2, epoch=2)}

        @self.sidecar.leadership()
        def lead(last: int) -> str:
            hold = bellwether.current()
            terms.append(hold.term)
            if hold.term == last:
                return "done"
            self.silence()(changes[hold.term])
            return str(hold.wait(PATIENCE))

        self.assertEqual((lead(3), terms), ("done", [1, 2, 3]))
        self.assertEqual(len({request.query["owner"] for request in self.given_back()}), 3)

    def test_only_an_error_within_the_hold_ends_the_call(self) -> None:
        self.script = [yes(term=1), None, yes(term=2)]

        @self.sidecar.leadership()
        def lead() -> None:
            hold = bellwether.current()
            if hold.term == 1:
                self.silence()(STANDBY)
                hold.wait(PATIENCE)
            raise KeyError(hold.term)

        self.assertRaisesRegex(KeyError, "2", lead)
        self.assertEqual(self.warnings[0], "leadership: the work has failed after its hold had ended")
        self.assertEqual([repr(error) for error in self.logged_errors], ["KeyError(1)", "KeyError(2)"])
        self.assertEqual(self.outcomes(), [None, "failed"])

    def test_giving_back_says_whether_the_work_goes_on(self) -> None:
        self.script = [yes()]
        with self.sidecar.leadership():
            pass
        self.script = [yes()]
        with self.assertRaises(KeyboardInterrupt), self.sidecar.leadership():
            raise KeyboardInterrupt
        self.assertEqual((self.outcomes(), self.warnings), ([None, "cancelled"], []))

    def test_a_block_that_ends_with_its_hold_has_not_returned(self) -> None:
        self.script = [yes()]
        with self.sidecar.leadership() as hold:
            self.silence()(STANDBY)
            hold.wait(PATIENCE)
        self.assertEqual(self.outcomes(), ["cancelled"])

    def test_work_that_outlasts_its_hold_is_called_again_and_the_log_says_why(self) -> None:
        pauses = [0, LONG]

        @self.sidecar.leadership()
        def lead() -> None:
            self.silence()
            self.script = [yes()]
            self.skipped += pauses.pop()

        self.script = [yes()]
        lead()
        self.assertRegex(" ".join(sorted(self.warnings)), "raise the sidecar's --answer-validity.*called again")

    def test_after_an_expiry_the_work_starts_only_with_a_renewal_or_a_new_term(self) -> None:
        news, terms = [yes(), yes(term=8, valid_for_ms=LONG * 200)], []

        @self.sidecar.leadership()
        def lead() -> None:
            self.assertEqual(self.script, [])
            self.silence()
            terms.append(bellwether.current().term)
            if news:
                self.script = [*[yes(valid_for_ms=LONG * 250)] * 20, news.pop(0)]
                self.skipped += LONG * 3 / 4

        self.script = [yes()]
        lead()
        self.assertEqual(terms, [7, 7, 8])
        self.assertNotIn("before the work can start", " ".join(self.warnings))

    def test_short_holds_in_a_row_and_an_error_after_an_expiry_are_failures(self) -> None:
        self.patch("bellwether._hold.SHORT_HOLD", LONG)
        short, long, passed_on = yes(), yes(valid_for_ms=2000 * LONG), asyncio.CancelledError()
        ends: list[tuple[Reply, BaseException | None]] = [(short, passed_on), (short, passed_on), (short, None)]
        ends += [(long, None), (long, None), (short, None), (long, KeyError())]

        @self.sidecar.leadership()
        def lead() -> None:
            self.silence()
            if ends:
                _, error = ends.pop(0)
                self.script = [ends[0][0] if ends else yes()]
                self.skipped += 2 * LONG
                if error:
                    raise error

        self.script = [yes()]
        lead()
        self.assertEqual(self.outcomes(), [None, "failed", "failed", None, None, None, "failed", None])

    def test_a_second_call_in_one_process_warns(self) -> None:
        self.script = [yes()]
        with self.sidecar.leadership():
            self.silence()
            self.script = [yes()]
            with self.sidecar.leadership():
                self.silence()
        self.script = [yes()]
        with self.sidecar.leadership():
            self.assertEqual(["only one" in warning for warning in self.warnings], [True])

    def test_an_outage_after_the_first_answer_is_reported_each_minute_and_outlasted(self) -> None:
        self.script = [STANDBY, b"", self.after(LONG, b""), b"", self.after(60, b""), yes()]
        with self.sidecar.leadership():
            self.assertIn(len(self.warnings), (2, 3))  # The third needs a stall.
        self.assertIn(f"{self.api} does not answer", self.warnings[0])


class Locks(Case):
    def test_a_refused_renewal_is_logged_and_raises_lost_whatever_the_work_raises(self) -> None:
        for error in (None, KeyError(), SystemExit(0)):
            self.script = [self.after(LONG / 4, yes()), AWAY]
            with self.assertRaises(bellwether.Lost) as lost, self.sidecar.lock("a") as hold:
                self.silence()(OVER)
                self.assertTrue(hold.wait(PATIENCE))
                if error:
                    raise error
            self.assertIs(lost.exception.__cause__, error)
        self.assertEqual(sum("lock 'a' has ended" in warning for warning in self.warnings), 3)
        self.assertEqual([request.query.get("term") for request in self.requests[:3]], [None, "7", "7"])

    def test_a_long_wait_is_split_and_ends_with_the_holder(self) -> None:
        self.script = [HELD, HELD, self.after(LONG, HELD)]
        with self.assertRaises(bellwether.Busy) as busy, self.sidecar.lock("a", wait=LONG):
            self.fail()
        self.assertEqual(busy.exception.holder, "b")
        self.assertEqual([request.query["wait"] for request in self.requests], ["0ms", "30000ms", "30000ms"])

    def test_only_an_unknown_holder_extends_the_wait_and_not_for_ever(self) -> None:
        unknown = self.after(LONG * 2, (503, {"error": "b may be dead", "known_in_ms": LONG * 1000}))
        work: Any = self.sidecar.lock("a", wait=0)(lambda: bellwether.current().index)
        self.script = [AWAY, unknown, yes()]
        self.assertEqual(work(), 2)
        self.script = [self.after(LONG, AWAY), yes()]
        self.assertRaisesRegex(bellwether.Unavailable, "the store is away", work)
        self.script = [unknown] * 9 + [yes()]
        self.assertRaisesRegex(bellwether.Unavailable, "b may be dead", work)

    def test_giving_back_is_tried_twice_and_raises_nothing(self) -> None:
        self.script, self.endings = [yes()], [b"", b"", b""]
        with self.sidecar.lock("a"):
            pass
        self.assertEqual(len(self.given_back()), 2)


class Jobs(Case):
    def job(self, work: Any = lambda: bellwether.current().term, **options: Any) -> Any:
        return self.sidecar.once("report", "0 2 * * *", timezone="UTC", ttl=LONG, **options)(work)

    def run_job(self, *work: Any, **options: Any) -> Any:
        return self.job(*work, **options)()

    def test_retry_failed_waits_for_a_run_that_may_be_dead_and_does_not_skip_a_lost_one(self) -> None:
        taken = {"error": "b took this run", "yours": False, "by": "b"}
        self.script = [(409, {**taken, "ask_again_in_ms": 1}), self.after(LONG / 4, yes())]
        self.run_job(self.silence, retry_failed=True)
        first, second, renewal, _ = (request.query for request in self.requests)
        self.assertEqual((first["retry_failed"], second, "retry_failed" in renewal), ("true", first, False))
        self.script = [(409, {**taken, "state": state}) for state in ("ended", "lost", "lost")]
        self.assertIsNone(self.run_job(retry_failed=True))
        self.assertRaisesRegex(bellwether.Lost, "b took.*again.*report --forget", self.run_job, retry_failed=True)
        self.assertIsNone(self.run_job())

    def test_retry_failed_raises_busy_while_the_previous_run_lasts(self) -> None:
        self.script = [(409, {"error": "the last run is still running: b began it", "yours": False, "by": "b"})] * 2
        self.assertRaisesRegex(bellwether.Busy, "still running: b", self.run_job, retry_failed=True)
        self.assertIsNone(self.run_job())

    def test_again_runs_or_raises_busy(self) -> None:
        self.script = [yes(), TAKEN]
        self.assertEqual((self.job(str).again(7), self.requests[0].query["again"]), ("7", "true"))
        self.assertRaisesRegex(bellwether.Busy, "b took this run", self.job().again)

    def test_again_with_an_interval_leaves_the_time_to_the_sidecar_and_renews_that(self) -> None:
        self.script = [self.after(LONG / 4, yes())]
        self.sidecar.once("a", every=60, ttl=LONG)(self.silence).again()
        self.assertEqual([request.query.get("slot") for request in self.requests[:2]], [None, "2026-01-01T02:00:00Z"])

    def test_again_with_wrong_arguments_takes_no_run(self) -> None:
        class Reports:
            @self.sidecar.once("a", every=60, ttl=LONG)
            def write(self, pages: int = 1) -> int:
                return pages

        reports: Any = Reports()
        self.script = [yes()] * 3
        for call in (reports.write.again, lambda: reports.write.again(2), self.job(lambda day: day).again):
            self.assertRaises(TypeError, call)
        self.assertEqual(self.requests, [])
        self.assertEqual(Reports.write.again(reports, 2), 2)

    def test_again_runs_a_job_whose_annotations_only_a_type_checker_can_resolve(self) -> None:
        def bill(limit: Decimal | None = None) -> str:
            return f"up to {limit}"

        self.script = [yes()]
        self.assertEqual(self.job(bill).again(), "up to None")

    def test_again_keeps_a_lock_around_the_job(self) -> None:
        self.script = [yes(), yes()]
        self.sidecar.lock("a")(self.job()).again()
        self.assertEqual([request.path for request in self.requests[:2]], ["/locks/a", "/once/report"])

    def test_a_loss_is_raised_in_place_of_the_work_s_error(self) -> None:
        def lose_and_fail() -> None:
            self.silence()(TAKEN)
            bellwether.current().wait(PATIENCE)
            raise KeyError

        self.script = [self.after(LONG / 4, yes())]
        self.assertRaises(bellwether.Lost, self.run_job, lose_and_fail)
        self.assertEqual(self.exit_codes(), [None])

    def test_retries_and_renewals_repeat_the_first_request(self) -> None:
        unknown = 503, {"error": "b may still run", "by": "b", "ask_again_in_ms": 1, "report": "a run was lost"}
        self.script = [unknown, unknown, self.after(LONG / 4, yes())]
        self.run_job(self.silence)
        first, *_, take, renewal, end = (request.query for request in self.requests)
        self.assertEqual(take, first)
        self.assertRegex(first.pop("command_hash"), "^[0-9a-f]{2}$")
        self.assertEqual(renewal, {**first, "by": "a"})
        self.assertEqual(end, {"run": first["run"], "by": "a", "exit_code": "0"})
        self.assertEqual(self.warnings.count("job 'report': a run was lost"), 1)

    def test_each_function_has_its_own_hash(self) -> None:
        self.script = [TAKEN] * 3
        for work in (print, print, dir):
            self.run_job(work)
        first, same, other = (request.query["command_hash"] for request in self.requests)
        self.assertEqual(first, same)
        self.assertNotEqual(first, other)

    def test_a_skipped_run_returns_none_and_reports_no_end(self) -> None:
        self.script = [TAKEN]
        self.assertEqual((self.run_job(), self.given_back()), (None, []))

    def test_a_skip_is_logged_if_the_run_has_failed_or_is_lost(self) -> None:
        for trouble in (None, "failed", "lost"):
            self.script = [(409, {"error": "b took this run", "yours": False, "trouble": trouble})]
            self.assertIsNone(self.run_job())
        self.assertEqual(["b took this run" in warning for warning in self.warnings], [True, True])

    def test_a_run_that_was_stopped_has_not_failed_whatever_the_work_then_raises(self) -> None:
        def after_stop() -> None:
            stop.set()
            raise KeyError

        def after_ctrl_c() -> None:
            try:
                raise KeyboardInterrupt
            finally:
                raise KeyError

        self.script, stop = [yes(), yes()], threading.Event()
        with self.assertLogs("bellwether") as logs:
            self.assertRaises(bellwether.Stopped, self.run_job, after_stop, stop=stop)
            self.assertRaises(KeyError, self.run_job, after_ctrl_c)
        self.assertEqual(self.exit_codes(), [None, None])
        self.assertEqual([record.levelname for record in logs.records], ["WARNING", "WARNING"])

    def test_the_end_says_how_the_work_ended(self) -> None:
        def interrupt() -> None:
            raise KeyboardInterrupt

        def lose() -> None:
            self.silence()(TAKEN)
            bellwether.current().wait(PATIENCE)

        self.script = [yes(), yes(), yes(), self.after(LONG / 4, yes())]
        self.assertEqual(self.run_job(), 1767232800)
        self.assertRaises(ZeroDivisionError, self.run_job, lambda: 1 / 0)
        self.assertRaises(KeyboardInterrupt, self.run_job, interrupt)
        self.assertRaises(bellwether.Lost, self.run_job, lose)
        self.script = [yes(), yes(), yes()]
        for code in (0, None, "no input"):
            self.assertRaises(SystemExit, self.run_job, lambda code=code: sys.exit(code))
        self.assertEqual(self.exit_codes(), ["0", "1", None, None, "0", "0", "1"])

    def test_the_start_and_the_end_give_up_on_a_store_that_stays_away(self) -> None:
        self.script = [self.after(LONG, AWAY), self.after(LONG, AWAY), yes()]
        self.assertRaises(bellwether.Unavailable, self.run_job)
        self.endings = [AWAY, b"", self.after(LONG, AWAY)]
        self.run_job()
        self.assertEqual(self.exit_codes(), ["0"] * 3)
        self.assertIn("may not be recorded: the store is away", self.warnings[-1])


class Stops(Case):
    def test_stop_ends_each_wait_and_gives_back(self) -> None:
        stop = threading.Event()
        lead: Any = self.sidecar.leadership(stop=stop)(self.fail)
        self.script = [stop.set]
        self.assertIsNone(lead())
        for call in (
            self.sidecar.leadership(stop=stop).__enter__,
            self.sidecar.lock("a", stop=stop)(self.fail),
            self.sidecar.once("a", every=60, stop=stop)(self.fail),
        ):
            stop.clear()
            self.script = [stop.set]
            self.assertRaisesRegex(bellwether.Stopped, "has not started", call)
        self.assertEqual((self.outcomes(), self.warnings), (["cancelled", "cancelled", None, None], []))

    def test_a_call_that_is_stopped_already_sends_nothing(self) -> None:
        stop = threading.Event()
        stop.set()
        self.assertRaises(bellwether.Stopped, self.sidecar.once("a", every=60, stop=stop)(self.fail))
        self.assertEqual(self.requests, [])

    def test_stop_ends_the_hold_but_the_right_is_kept_until_the_work_has_returned(self) -> None:
        def work() -> str:
            stop.set()
            self.assertTrue(bellwether.current().wait(PATIENCE))
            self.assertEqual(self.given_back(), [])
            return "half done"

        self.script, stop = [yes()], threading.Event()
        self.assertIsNone(self.sidecar.leadership(stop=stop)(work)())
        self.assertEqual(self.outcomes(), ["cancelled"])
        self.script, self.requests, stop = [yes()], [], threading.Event()
        with self.assertRaises(bellwether.Stopped) as stopped:
            self.sidecar.once("a", every=60, ttl=LONG, stop=stop)(work)()
        self.assertEqual((stopped.exception.__cause__, self.exit_codes(), self.warnings), (None, [None], []))

    def test_a_lock_that_is_held_on_the_thread_of_an_executor_polls_nothing(self) -> None:
        timeouts: queue.Queue[object] = queue.Queue()
        wait = bellwether.Hold.wait

        def note_and_wait(hold: bellwether.Hold, timeout: float) -> bool:
            timeouts.put(timeout)
            return wait(hold, timeout)

        self.patch("bellwether.Hold.wait", note_and_wait)
        self.script = [yes()]
        with ThreadPoolExecutor() as executor:
            call = executor.submit(self.sidecar.lock("a")(lambda: timeouts.get(timeout=PATIENCE)))
        self.assertEqual(call.result(), math.inf)
