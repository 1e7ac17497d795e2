"""How a process names itself when it takes a lock."""

import os
import unittest
from unittest.mock import patch

from bellwether._process import this_process


class ProcessName(unittest.TestCase):
    def test_it_is_the_script_or_the_module_and_never_an_argument(self) -> None:
        for argv, program in [
            (["/srv/shop/manage.py", "secret"], "manage.py"),
            (["/venv/celery/__main__.py", "secret"], "celery"),
            (["-c", "secret"], "python3"),
            ([], "python3"),
            (["menu\udce9.py"], "menu?.py"),
            (["x" * 9000], "x" * 64),
        ]:
            with patch("sys.argv", argv), patch("sys.executable", "/usr/bin/python3"):
                self.assertEqual(this_process(), {"pid": os.getpid(), "program": program})
