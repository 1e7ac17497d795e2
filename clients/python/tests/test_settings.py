"""Arguments, addresses, and servers that are no sidecar."""

import inspect
import math
import os
import pickle
import socket
from contextlib import contextmanager
from datetime import timedelta
from typing import Any
from unittest import mock
from urllib.parse import unquote

from scripted import HELD, STANDBY, Case, yes

import bellwether
from bellwether import SettingError


class Arguments(Case):
    def test_what_can_never_work_fails_at_the_definition_and_names_the_setting(self) -> None:
        daily = {"name": "a", "schedule": "@daily", "timezone": "UTC"}
        wrong: list[tuple[Any, dict[str, Any], str, list[Any]]] = [
            (bellwether.lock, {}, "name", ["", "é" * 101, "a\n", "\ud800", 7, print]),
            (bellwether.lock, {"name": "a"}, "wait", [-1, math.nan, "1s", True]),
            (bellwether.lock, {"name": "a"}, "of", [0, 1025, 1.5, True]),
            (bellwether.lock, {"name": "a"}, "valid_for", [0, 5000, None]),
            (bellwether.once, daily, "name", ["", "A", "a/b", "a\n", "-a", "a" * 64]),
            (bellwether.once, daily, "schedule", [None, "", "0 0 2 * * *", 60, "@nightly"]),
            (bellwether.once, daily, "schedule", ["0/5 * * * *", "*/0 * * * *", "1, * * * *", "0 24 * * *"]),
            (bellwether.once, daily, "schedule", ["0 0 ? * 1", "0 0 * mon *", "0 0 * * 5L", "0 0 * * Sat-Sun"]),
            (bellwether.once, daily, "timezone", [None, "", 1, "+02:00", "America/New York"]),
            (bellwether.once, daily, "ttl", [1, math.inf, timedelta(days=1)]),
            (bellwether.once, daily, "every", [60]),
            (bellwether.once, daily, "retry_failed", ["false", None]),
            (bellwether.once, daily, "stop", [True]),
            (bellwether.lock, {"name": "a"}, "stop", [True]),
            (bellwether.leadership, {}, "stop", [True]),
            (bellwether.once, {"name": "a"}, "every", [9, math.inf]),
            (bellwether.once, {"name": "a", "every": 60}, "timezone", ["UTC"]),
            (bellwether.Sidecar, {}, "start_timeout", [-1, None]),
            (bellwether.Sidecar, {}, "api", ["", "a:1", "https://a:1", "http://a", "http://a:0", "http://a:65536"]),
            (bellwether.Sidecar, {}, "api", ["http://a:1/b", "http://u@a:1", "http://a..b:1", "unix:a", 4040]),
        ]
        for call, others, setting, values in wrong:
            for value in values:
                with self.subTest(setting=setting, value=value), self.assertRaisesRegex(SettingError, setting):
                    call(**{**others, setting: value})

    def test_unusual_schedules_and_zones_arrive_unchanged(self) -> None:
        for schedule in ("@Midnight", " 00,59\t0-23/2 */31 JAN-dec,12 sun-7 "):
            self.script = [yes()]
            self.sidecar.once("a", schedule, timezone="etc/gmt+1", ttl=3600)(dir)()
            self.assertEqual(self.requests[-2].query["schedule"], schedule)

    def test_work_that_would_run_after_the_hold_is_refused(self) -> None:
        def generator() -> Any:
            yield

        async def coroutine() -> None:
            self.fail()

        def wrapper() -> object:
            return coroutine()

        self.assertRaises(SettingError, self.sidecar.lock("a"), generator)
        self.assertRaises(SettingError, self.sidecar.lock("a"), contextmanager(generator))
        self.script = [yes()]
        self.assertRaises(SettingError, self.sidecar.once("a", every=60, ttl=3600)(wrapper))
        self.assertEqual(self.exit_codes(), ["1"])

    def test_an_object_serves_one_block(self) -> None:
        self.script, lock = [yes()], self.sidecar.lock("a")
        with lock as hold:
            self.assertRaises(SettingError, lock.__enter__)
            self.assertTrue(hold.valid())

    def test_decorators_keep_the_function_s_name_and_signature(self) -> None:
        async def work(customer: int, *, force: bool = False) -> None: ...

        job = self.sidecar.once("a", every=timedelta(hours=1))(work)
        self.assertEqual((job.__name__, inspect.signature(job)), ("work", inspect.signature(work)))
        self.assertTrue(inspect.iscoroutinefunction(job))

    def test_busy_can_travel_from_another_process(self) -> None:
        self.script = [HELD]
        with self.assertRaises(bellwether.Busy) as busy, self.sidecar.lock("a", wait=0):
            self.fail()
        self.assertEqual(pickle.loads(pickle.dumps(busy.exception)).holder, "b")


class Addresses(Case):
    def test_names_arrive_unchanged(self) -> None:
        for name in (".", "..", "a/../b", "a b?#%+", "é€"):
            self.script = [yes()]
            with self.sidecar.lock(name):
                self.assertRegex(self.requests[-1].path, r"^/locks/[\w%]+$")
                self.assertEqual(unquote(self.requests[-1].path), f"/locks/{name}")
        self.assertIn("\r\nHost: localhost\r\n", self.requests[0].head)

    def test_the_variable_is_read_at_the_call_and_proxies_are_ignored(self) -> None:
        work: Any = bellwether.lock("a")(lambda: "done")
        port, proxy = (self.listen(socket.AF_INET, ("127.0.0.1", 0))[1] for _ in range(2))
        for host in ("127.0.0.1", "localhost"):
            self.script = [yes()]
            variables = {"BELLWETHER_API": f"http://{host}:{port}", "http_proxy": f"http://127.0.0.1:{proxy}"}
            with mock.patch.dict(os.environ, variables, clear=True):
                self.assertEqual(work(), "done")
            self.assertTrue(self.requests[-1].head.startswith("DELETE /locks/a?"))
            self.assertIn(f"\r\nHost: {host}:{port}\r\n", self.requests[-1].head)
        with mock.patch.dict(os.environ, BELLWETHER_API="nonsense"):
            self.assertRaisesRegex(SettingError, "BELLWETHER_API", work)

    def test_a_sidecar_that_has_never_answered_ends_even_a_wait_without_a_limit(self) -> None:
        sidecar = bellwether.Sidecar(f"unix:{self.folder}/nothing", start_timeout=0)
        for decorate in (sidecar.leadership(), sidecar.lock("a"), sidecar.once("a", every=60)):
            self.assertRaisesRegex(bellwether.Unavailable, "nothing.*No such file.*BELLWETHER_API", decorate(self.fail))

    def test_each_call_that_gives_up_logs_that(self) -> None:
        for api in (f"unix:{self.folder}/nothing", "nonsense"):
            sidecar = bellwether.Sidecar(start_timeout=0)
            for decorate in (
                sidecar.leadership(),
                sidecar.lock("a"),
                sidecar.once("a", every=60),
                sidecar.shards("a", 1),
            ):
                self.warnings = []
                with mock.patch.dict(os.environ, BELLWETHER_API=api), self.assertRaises(bellwether.Error) as raised:
                    decorate(self.fail)()
                self.assertEqual(self.warnings, [f"{raised.exception}; the call gives up"])

    def test_refusals_and_other_servers_are_setting_errors(self) -> None:
        replies: list[tuple[Any, str]] = [
            ((403, {"error": "only from this machine"}), "only from this machine"),
            ((404, {}), "0.6.0 or newer"),
            ((200, {"hello": 1}), "no sidecar"),
            ((503, {"hello": 1}), "no sidecar"),
            ((302, {}), "no sidecar"),
            (yes(term="7", slot="today"), "no sidecar"),
            (yes(padding="x" * 2_000_000), "no sidecar"),
            (b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n<html>", "no sidecar"),
            (b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n[]", "no sidecar"),
            (b"HTTP/1.0 200 OK\r\n\r\n<html>", "no sidecar"),
            (b"SSH-2.0\r\n", "no sidecar"),
        ]
        for decorate in (self.sidecar.leadership(), self.sidecar.lock("a"), self.sidecar.once("a", every=60)):
            for reply, text in replies:
                self.script = [reply, (400, {"error": "the reply was accepted"})]
                with self.subTest(reply=str(reply)[:60]):
                    self.assertRaisesRegex(SettingError, text, decorate(self.fail))

    def test_a_sidecar_that_ignores_the_owner_is_too_old(self) -> None:
        for reply in (yes(owner=None), (503, {"leading": False, "version": "v0", "owner": None})):
            self.script = [reply]
            self.assertRaisesRegex(SettingError, "0.6.0 or newer", self.sidecar.leadership()(self.fail))

    def test_an_answer_that_is_cut_off_is_an_outage(self) -> None:
        whole = b'HTTP/1.1 200 OK\r\nContent-Length: 11\r\n\r\n{"term": 1}'
        self.script = [STANDBY, *(whole[:length] for length in range(len(whole))), yes()]
        with self.sidecar.leadership() as hold:
            self.assertEqual(hold.term, 7)
