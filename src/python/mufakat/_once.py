"""Runs a scheduled job in one of the replicas that schedule it."""

import annotationlib
import functools
import inspect
import math
import re
import string
from collections.abc import Callable, Iterable
from contextvars import ContextVar
from datetime import UTC, date, datetime
from enum import Enum
from time import time
from typing import Any
from uuid import UUID

from . import _limits as limits
from ._client import Client
from ._errors import bad_request, log
from ._hold import Hold
from ._routes import ACQUIRE_LOCK
from ._values import Duration, Name, seconds, text
from ._waiting import BLOCKING

MAX_KEEP = limits.MAX_TTL_MS / 1000
MAX_EARLY = 5.0
"""A clock that is a little behind the scheduler's must not put a job of the full hour into the hour before."""
MAX_SKEW = 30.0
"""The seconds by which the clocks of two replicas may differ."""

_Stable = str | int | float | UUID | date
"""The types whose text is the same in every process."""

_period: ContextVar[datetime] = ContextVar("mufakat.period")


def current_period() -> datetime:
    """Returns the start of the period that the running job of `once` has claimed, in UTC."""
    try:
        return _period.get()
    except LookupError:
        raise bad_request("current_period() works only within a job that `once` runs.") from None


async def claim(client: Client, name: Name, keep: Duration) -> bool:
    fields = {"lock_name": text("The claim's name", name)}
    ttl = seconds("keep", keep, limits.MIN_TTL_MS, limits.MAX_TTL_MS)
    return await Hold(client.keeper, ACQUIRE_LOCK, fields, ttl).claim(client.waiter)


class _NameFormatter(string.Formatter):
    def convert_field(self, value: Any, conversion: str | None) -> Any:
        if not isinstance(value, _Stable | Enum | None):
            kind = type(value).__name__
            raise bad_request(f"The text of a {kind} could differ between processes. Name its id, as in {{tenant.id}}.")
        # The text of a member with a mixin type depends on Python's version. That of a plain member does not.
        if isinstance(value, Enum) and isinstance(value, _Stable) and isinstance(value.value, _Stable):
            value = value.value
        return super().convert_field(value, conversion)


class Once:
    def __init__(self, client: Client, name: str, every: Duration, ignore: str | Iterable[str]) -> None:
        self._client = client
        self._name = text("The job's name", name)
        self._every = seconds("every", every, 1_000, limits.MAX_TTL_MS)
        if not isinstance(ignore, Iterable):
            raise bad_request('ignore must list the names of parameters, as in ignore=["database"].')
        self._ignored = [ignore] if isinstance(ignore, str) else list(ignore)

    def wrap(self, job: Callable[..., Any]) -> Callable[..., Any]:
        """Returns a coroutine function."""
        self._client.waiter.check_function("The job", job)
        if self._client.waiter is not BLOCKING and not inspect.iscoroutinefunction(job):
            raise bad_request("The job is no `async def`, so it needs the blocking client.")
        if hasattr(job, "apply_async"):
            raise bad_request(
                "Put Celery's decorator above `once`. Otherwise the worker runs the task without a claim."
            )
        # Evaluating the annotations would fail on a type that only the type checker imports.
        signature = inspect.signature(job, annotation_format=annotationlib.Format.FORWARDREF)
        self._check_fields(signature)

        @functools.wraps(job)
        async def run_once(*arguments: Any, **keywords: Any) -> Any:
            bound = signature.bind(*arguments, **keywords)
            bound.apply_defaults()
            start = await self._claim_period(_NameFormatter().vformat(self._name, (), bound.arguments))
            if start is None:
                return None
            token = _period.set(start)
            try:
                return await self._client.waiter.invoke(functools.partial(job, *arguments, **keywords))
            finally:
                _period.reset(token)

        return run_once

    def _check_fields(self, signature: inspect.Signature) -> None:
        try:
            fields = [field for _, field, _, _ in string.Formatter().parse(self._name) if field is not None]
        except ValueError as error:
            raise bad_request(f"The job's name is no format string: {error}.") from None
        named = [re.split(r"[.[]", field)[0] for field in fields]
        for field, parameter in zip(fields, named, strict=True):
            if parameter not in signature.parameters:
                raise bad_request(f"The job's name has {{{field}}}, but the job has no such parameter.")
        for parameter in self._ignored:
            if parameter not in signature.parameters:
                raise bad_request(f"ignore has {parameter!r}, but the job has no such parameter.")
        for parameter in signature.parameters:
            if parameter not in (*named, *self._ignored, "self", "cls"):
                raise bad_request(
                    f"The job's name omits the parameter {parameter}, so one call would suppress those with other "
                    f'values. Name it "{self._name}:{{{parameter}}}", or pass ignore=["{parameter}"] if that is meant.'
                )

    async def _claim_period(self, name: str) -> datetime | None:
        """Follows the application's clock, as the scheduler does, so that a test can choose the period."""
        every = self._every
        start = math.floor((time() + min(every / 10, MAX_EARLY)) / every) * every
        period = datetime.fromtimestamp(start, UTC)
        label = f"{name}@{period.isoformat().replace('+00:00', 'Z')}"
        keep = min(every + 2 * MAX_SKEW, MAX_KEEP)
        if not await claim(self._client, label, keep):
            log.debug("Another call has claimed %r.", label)
        elif time() > start + keep - MAX_EARLY - MAX_SKEW:
            # This call may have won only because the first claim has expired.
            log.warning("The job %r is skipped, because its claim came too late.", label)
        else:
            return period
        return None
