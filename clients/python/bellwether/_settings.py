"""Checks of what the caller passes."""

import functools
import inspect
import math
import re
from annotationlib import Format
from collections.abc import Callable
from datetime import timedelta
from typing import Any, NamedTuple

from ._errors import SettingError
from ._stop import Event

type Duration = float | timedelta

# The sidecar's limit for `valid_for`, `ttl` and `stop_within`.
HOUR = 3600
SCHEDULE_NAME = "@(hourly|daily|midnight|weekly|monthly|yearly|annually)"
# What an error calls each field of a crontab, and the pattern of its values.
FIELDS = {
    "minute (0-59)": r"[1-5]?\d",
    "hour (0-23)": r"1?\d|2[0-3]",
    "day of month (1-31)": r"[1-9]|[12]\d|3[01]",
    "month (1-12 or jan-dec)": "[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec",
    "weekday (0-7 or sun-sat, but 7 for sun at the end of a range)": "[0-7]|sun|mon|tue|wed|thu|fri|sat",
}


class Address(NamedTuple):
    text: str
    host_header: str
    # A path, or a host and a port.
    target: str | tuple[str, int]


def address(setting: str, text: object) -> Address:
    if isinstance(text, str):
        if re.fullmatch(r"unix:/[^\0]+", text):
            return Address(text, "localhost", text.removeprefix("unix:"))
        found = re.fullmatch(r"http://((\[[0-9a-fA-F:.]+\]|(?:[\w-]{1,63}\.)*[\w-]{1,63}\.?):(\d{1,5}))/?", text, re.A)
        if found and 0 < int(found[3]) < 2**16:
            return Address(text, found[1], (found[2].strip("[]"), int(found[3])))
    raise SettingError(f"{setting}: {text!r} is no address; write it like http://127.0.0.1:4040 or unix:/path")


def seconds(setting: str, value: object, least: float = 0, most: float = math.inf) -> float:
    number = value.total_seconds() if isinstance(value, timedelta) else value
    if isinstance(number, (int, float)) and not isinstance(number, bool) and least <= number <= most:
        return number
    allowed = f"at least {least}" if most == math.inf else f"{least} to {most}"
    raise SettingError(f"{setting}: {value!r} is not allowed; give {allowed} seconds, as a number or a timedelta")


def milliseconds(duration: float) -> str:
    return f"{round(duration * 1000)}ms"


def check_work(work: Any) -> None:
    # Below `contextmanager` there is a generator too.
    inner = inspect.unwrap(work)
    if not callable(work) or inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner):
        raise SettingError(f"{work!r} does not do its work when it is called; use a with block inside of it")


def check_arguments(work: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
    """A wrong call of `again` would replace the result of the last run with a failure."""
    # An annotation may name a type that is imported only for type checkers, so none is evaluated.
    signature = functools.partial(inspect.signature, work, annotation_format=Format.STRING)
    try:
        names, own = signature().parameters, signature(follow_wrapped=False)
    except ValueError:  # A function in C.
        return
    name = getattr(work, "__qualname__", "")
    owner = name.rpartition(".")[0]
    is_method = next(iter(names), "") == "self" and "self" not in kwargs and owner and not owner.endswith("<locals>")
    if is_method and not (args and any(kind.__qualname__ == owner for kind in args[0].__class__.__mro__)):
        raise TypeError(f"again is not bound to an object; call {name}.again(the_object, ...)")
    own.bind(*args, **kwargs)


def check_result[T](work: object, result: T) -> T:
    if inspect.iscoroutine(result):
        result.close()
        raise SettingError(f"{work!r} returns a coroutine, which would run too late; use async def")
    return result


def event(stop: Event | None) -> Event | None:
    if stop is None or hasattr(stop, "is_set"):
        return stop
    raise SettingError(f"stop: {stop!r} is not allowed; give a threading.Event")


def switch(setting: str, value: object) -> bool:
    if isinstance(value, bool):
        return value
    raise SettingError(f"{setting}: {value!r} is not allowed; give True or False")


def free_name(setting: str, name: object) -> str:
    """The name of a lock or of a group of shards."""
    # Lone surrogates have no UTF-8.
    if (
        isinstance(name, str)
        and not re.search("[\0-\x1f\x7f-\x9f\ud800-\udfff]", name)
        and 0 < len(name.encode()) <= 200
    ):
        return name
    raise SettingError(f"{setting}: {name!r} is not allowed; use 1 to 200 bytes of text without control characters")


def count(of: object, most: int) -> int:
    if isinstance(of, int) and not isinstance(of, bool) and 1 <= of <= most:
        return of
    raise SettingError(f"of: {of!r} is not allowed; give a whole number from 1 to {most}")


def limit(setting: str, value: object) -> float:
    if value is None:
        return math.inf
    if isinstance(value, int) and not isinstance(value, bool) and value >= 1:
        return value
    raise SettingError(f"{setting}: {value!r} is not allowed; give a whole number from 1, or None for no limit")


def job_name(name: object) -> str:
    if isinstance(name, str) and re.fullmatch(r"[a-z0-9]([a-z0-9_-]{0,61}[a-z0-9])?", name):
        return name
    raise SettingError(f"name: {name!r} cannot name a job; use 1 to 63 of a-z and 0-9, with - or _ only in between")


def job_times(schedule: Any, timezone: object, every: object) -> dict[str, str]:
    """The parameters that tell the sidecar when a job is due."""
    if (schedule is None) == (every is None):
        raise SettingError("schedule, every: a job needs exactly one of them, such as '0 2 * * *' or every=3600")
    if every is not None:
        if timezone is not None:
            raise SettingError("timezone: it has no effect with every; remove it, or give a schedule")
        return {"every": milliseconds(seconds("every", every, 10, 366 * 86400))}
    check_schedule(schedule)
    # The zone database of this machine may lack names that the sidecar knows, so only the form is checked.
    if not isinstance(timezone, str) or not re.fullmatch(r"[A-Za-z][\w+/-]*", timezone, re.A):
        raise SettingError(f"timezone: {timezone!r} is no name; give your scheduler's zone, such as 'Europe/Berlin'")
    return {"schedule": schedule, "timezone": timezone}


def check_schedule(schedule: object) -> None:
    """The sidecar sees a schedule only when the job is due, which can be weeks after a deployment."""
    fields = schedule.lower().split() if isinstance(schedule, str) else []
    if re.fullmatch(SCHEDULE_NAME, " ".join(fields)):
        return
    if len(fields) != len(FIELDS):
        raise SettingError(
            f"schedule: {schedule!r} is no schedule; give the five fields of a crontab, without seconds, "
            "or @hourly, @daily, @weekly, @monthly or @yearly, or every"
        )
    for field, (name, values) in zip(fields, FIELDS.items(), strict=True):
        value = f"0*({values})"
        form = rf"{value}|(\*|{value}-{value})(/0*[1-9]\d*)?"
        if "-sun" in field or not all(re.fullmatch(form, item, re.A) for item in field.split(",")):
            raise SettingError(
                f"schedule: {schedule!r} has a wrong {name}; use the forms 1,3 or 1-5/2 or */2, without L, W, # and ?"
            )
