"""gevent and eventlet turn threads into greenlets, and a C function stops all of those."""

import subprocess

from programs import Programs
from scripted import LONG, OVER, STANDBY, Reply, yes

PATCHES = {
    "gevent": "from gevent import monkey; monkey.patch_all()\n",
    "eventlet": "import warnings; warnings.simplefilter('ignore'); import eventlet; eventlet.monkey_patch()\n",
}
PROGRAM = """
    import ctypes

    def say(*words):
        print(*words, flush=True)

    def work():
        hold, told = bellwether.current(), threading.Event()
        hold.on_lost(told.set)
        say("blocks")
        ctypes.CDLL(None).read(0, ctypes.create_string_buffer(1), 1)
        say("goes on", hold.remaining() > 1000)
        say("told", told.wait(), hold.wait())
        stop.set()

    for decorate in (
        lambda: bellwether.leadership(stop=stop),
        lambda: bellwether.lock("a"),
        lambda: bellwether.shards("a", 1, stop=stop),
    ):
        stop = threading.Event()
        threading.Timer(0.05, say, ["others run"]).start()
        try:
            decorate()(work)()
        except bellwether.Lost:
            pass
"""


def due(validity: int, version: str) -> Reply:
    """A yes whose renewal is due at once."""
    times = {"valid_for_ms": validity * 1000, "waited_ms": -validity * 250}
    return yes(version=version, shards=[{"index": 0, "term": 7}], stopping=[], **times)


class Greenlets(Programs):
    def expect(self, process: subprocess.Popen[str], line: str) -> None:
        assert process.stdout
        self.assertEqual(process.stdout.readline().strip(), line)

    def unblock(self, process: subprocess.Popen[str]) -> None:
        assert process.stdin
        process.stdin.write(".")
        process.stdin.flush()

    def play(self, process: subprocess.Popen[str]) -> None:
        for refusal in (STANDBY, OVER, yes(version="v3", shards=[], stopping=[])):
            answer = self.silence()
            self.expect(process, "others run")
            answer(due(LONG, "v1"))
            self.expect(process, "blocks")
            self.silence()(due(10 * LONG, "v2"))
            answer = self.silence()
            self.unblock(process)
            self.expect(process, "goes on True")
            answer(refusal)
            self.expect(process, "told True True")
        self.assert_prints(process)
        self.assertEqual([request.path for request in self.given_back()], ["/leader", "/locks/a", "/shards/a"])

    def test_renewals_go_on_during_a_c_function_and_waits_let_other_greenlets_run(self) -> None:
        for library, patch in PATCHES.items():
            for order in ("before_import", "setup"):
                with self.subTest(library=library, order=order):
                    self.requests, self.unanswered = [], type(self.unanswered)()
                    self.play(self.start(PROGRAM, **{order: patch}))

    def test_a_timeout_is_a_failure_and_a_kill_is_a_stop(self) -> None:
        def first_only() -> Reply:
            return None if "seen" in self.requests[-1].query else yes(shards=[{"index": 0, "term": 7}], stopping=[])

        program = """
            import greenlet, logging

            def work(errors):
                raise errors.pop()

            logging.basicConfig(stream=sys.stdout, format="%(levelname)s")
            logging.Formatter.formatException = lambda *_: ""
            bellwether._schedule.REST = 0.001
            for decorate in bellwether.leadership(), bellwether.once("a", every=60), bellwether.shards("a", 1):
                errors = [greenlet.GreenletExit(), Timeout()]
                while errors:
                    try:
                        decorate(work)(errors)
                    except (Timeout, greenlet.GreenletExit):
                        pass
        """
        for library, patch in PATCHES.items():
            self.requests, self.script = [], [first_only] * 99
            process = self.start(program, setup=f"{patch}from {library} import Timeout\n")
            self.assert_prints(process, "ERROR", "ERROR", "WARNING")
            self.assertEqual((self.outcomes()[:2], self.exit_codes()[2:4]), (["failed", "cancelled"], ["1", None]))

    def test_an_exit_from_a_signal_handler_loses_the_run(self) -> None:
        program = """
            @bellwether.once("a", every=60, ttl=1000)
            def job():
                signal.setitimer(signal.ITIMER_REAL, 0.05)
                time.sleep(1000)

            job()
        """
        handlers = [
            PATCHES["gevent"] + "import gevent; gevent.signal_handler(signal.SIGALRM, sys.exit)\n",
            *(patch + "signal.signal(signal.SIGALRM, lambda *_: sys.exit())\n" for patch in PATCHES.values()),
        ]
        for setup in handlers:
            self.script = [yes()]
            self.assert_prints(self.start(program, setup=setup))
        self.assertEqual(self.exit_codes(), [None] * 3)
