"""Importing, signals, exits and fork, each in a process of its own."""

import signal
import subprocess
import time

from programs import Programs
from scripted import PATIENCE, yes

# The kernel may give a signal to any thread. With this setup, the main thread never gets one.
SIGNALS_ELSEWHERE = """
signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job inherits SIG_IGN.
threading.Thread(target=threading.Event().wait, daemon=True).start()
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT, signal.SIGTERM])
"""


class Processes(Programs):
    def test_importing_and_defining_do_nothing(self) -> None:
        program = """
            bellwether.once("a", every=60)(print)
            print(threading.active_count())
        """
        self.assert_prints(self.start(program, api="nonsense"), "1")

    def interrupt(self, program: str) -> subprocess.Popen[str]:
        """Sends SIGINT when a request has got no answer, and the program has had time to begin its wait."""
        process = self.start(program, setup=SIGNALS_ELSEWHERE)
        self.silence()
        time.sleep(0.1)
        process.send_signal(signal.SIGINT)
        return process

    def test_ctrl_c_ends_a_wait_and_gives_back(self) -> None:
        program = """
            try:
                bellwether.lock("a")(print)("started")
            except KeyboardInterrupt:
                print("interrupted", threading.active_count())
        """
        self.assert_prints(self.interrupt(program), "interrupted 2")
        self.assertEqual(len(self.given_back()), 1)

    def test_ctrl_c_ends_a_wait_for_the_loss_and_gives_back(self) -> None:
        self.script = [yes()]
        program = """
            with bellwether.lock("a") as hold:
                try:
                    # Its request tells the test that the work has begun.
                    threading.Thread(target=bellwether.lock("b")(print), daemon=True).start()
                    hold.wait()
                except KeyboardInterrupt:
                    print("interrupted")
        """
        self.assert_prints(self.interrupt(program), "interrupted")
        self.assertEqual([request.path for request in self.given_back()], ["/locks/a"])

    def test_an_exit_on_sigterm_stops_the_work_of_each_shard_and_leaves(self) -> None:
        self.script = [yes(shards=[{"index": 0, "term": 10}], stopping=[])]
        program = """
            signal.signal(signal.SIGTERM, lambda *_: sys.exit())

            @bellwether.shards("a", of=1)
            def work():
                time.sleep(0.1)
                os.kill(os.getpid(), signal.SIGTERM)
                print(bellwether.current().wait())

            work()
        """
        self.assert_prints(self.start(program, setup=SIGNALS_ELSEWHERE), "True")
        self.assertEqual(len(self.given_back()), 1)

    def test_an_exit_from_a_signal_handler_loses_the_run_and_the_job_s_own_exit_does_not(self) -> None:
        self.script = [yes()] * 8
        program = """
            import functools

            def replaces_itself(number, frame):
                signal.signal(number, signal.SIG_DFL)
                sys.exit(1)

            def forgets(code, number, frame):
                del number, frame
                sys.exit(code)

            def sigterm():
                signal.raise_signal(signal.SIGTERM)

            def main():
                try:
                    sigterm()
                except SystemExit:
                    sys.exit(0)

            def run(work, handler):
                signal.signal(signal.SIGTERM, handler)
                try:
                    bellwether.once("a", every=60, ttl=1000)(work)()
                except SystemExit as exit:
                    print(exit.code)

            leave = lambda *_: sys.exit(0)
            for handler in (leave, replaces_itself, functools.partial(forgets, 0)):
                run(sigterm, handler)
            run(main, leave)
            run(lambda: sys.exit(0), leave)
            run(lambda: leave(), leave)
            run(lambda: (sigterm(), sys.exit(0)), lambda *_: None)
            signal.signal(signal.SIGTERM, leave)
            try:
                sigterm()
            except SystemExit:
                run(lambda: sys.exit(0), leave)
        """
        self.assert_prints(self.start(program), "0", "1", *["0"] * 6)
        self.assertEqual(self.exit_codes(), [None] * 4 + ["0"] * 4)

    def test_calls_without_an_end_do_not_keep_asyncio_from_ending(self) -> None:
        program = """
            import asyncio

            async def main():
                calls = bellwether.leadership(), bellwether.lock("a"), bellwether.shards("a", 1)
                tasks = [asyncio.create_task(asyncio.to_thread(call(print))) for call in calls]
                await asyncio.sleep(0)

            bellwether._stop.LAST_WAIT = 0.1
            asyncio.run(main())
            print("ended")
        """
        self.assert_prints(self.start(program), "ended")

    def test_a_loop_around_such_a_call_ends_too_and_a_job_around_it_is_lost(self) -> None:
        self.script = [yes()]
        program = """
            import asyncio, contextlib

            def repeat(call):
                for _ in range(3):
                    with contextlib.suppress(Exception):
                        call()
                print("has not ended")

            def block():
                with bellwether.leadership():
                    pass

            async def main():
                loop, began = asyncio.get_running_loop(), threading.Event()
                job = bellwether.once("a", every=60, ttl=1000)(lambda: (began.set(), repeat(block)))
                loop.run_in_executor(None, job).add_done_callback(asyncio.Future.exception)
                began.wait()
                for call in bellwether.leadership(), bellwether.lock("a"), bellwether.shards("a", 1):
                    loop.run_in_executor(None, repeat, call(print)).add_done_callback(asyncio.Future.exception)

            bellwether._stop.LAST_WAIT = 0.1
            asyncio.run(main())
        """
        self.assert_prints(self.start(program))
        self.assertEqual(set(self.exit_codes()), {None})

    def test_a_standby_ends_when_its_loop_is_closed(self) -> None:
        program = """
            import asyncio

            loop = asyncio.new_event_loop()
            loop.run_in_executor(None, bellwether.leadership()(print))
            loop.close()
        """
        self.assert_prints(self.start(program))

    def test_a_call_in_another_executor_outlasts_that_executor_s_block_and_the_main_thread(self) -> None:
        for last_line in ("pass", "executor.shutdown()"):
            self.script = [yes()]
            program = f"""
                from concurrent.futures import ThreadPoolExecutor

                @bellwether.leadership()
                def lead():
                    leads.set()
                    print("has ended", bellwether.current().wait(0.2))

                executor, leads = ThreadPoolExecutor(), threading.Event()
                executor.submit(lead)
                leads.wait()
                {last_line}
            """
            self.assert_prints(self.start(program), "has ended False")

    def test_a_forked_child_has_no_part_in_the_hold_and_can_take_its_own(self) -> None:
        self.script = [yes(), yes()]
        process = self.start("""
            try:
                with bellwether.lock("parent") as hold:
                    if os.fork():
                        os.wait()
                    print(hold.valid(), hold.wait(0), flush=True)
            except bellwether.Lost:
                with bellwether.lock("child") as hold:
                    print(hold.valid())
        """)
        self.assert_prints(process, "False True", "True", "True False")
        self.assertEqual([request.path for request in self.given_back()], ["/locks/child", "/locks/parent"])
        self.assertEqual(len({request.query["owner"] for request in self.requests}), 2)

    def test_a_report_of_the_exit_that_the_sidecar_refuses_is_logged(self) -> None:
        self.script, self.endings = [yes()], [(204, {}), (400, {"error": "no"})]
        _, log = self.start("bellwether.leadership()(print)()").communicate(timeout=PATIENCE)
        self.assertEqual([request.query.get("exited") for request in self.given_back()], [None, "true"])
        self.assertIn("no other replica takes over", log)
