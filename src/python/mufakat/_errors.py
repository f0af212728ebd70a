"""The errors of the client. Their codes and outcomes are those of the JavaScript client."""

import functools
import itertools
import logging
import re
import traceback
from typing import Any, Literal

Outcome = Literal["definite", "unknown"]

log = logging.getLogger("mufakat")


@functools.lru_cache
def warn_once(message: str) -> None:
    """Logs each message once per process."""
    log.warning("%s", message)


class MufakatError(Exception):
    """Every failure that the client reports. Match on `code`, because the wording can change."""

    def __init__(
        self,
        code: str,
        message: str,
        *,
        outcome: Outcome = "definite",
        retryable: bool = False,
        status: int | None = None,
        details: dict[str, Any] | None = None,
        url: str | None = None,
        trace_id: str | None = None,
    ) -> None:
        # Pickle and Celery rebuild an exception from its `args`.
        super().__init__(code, message)
        self.code = code
        self.message = message
        self.outcome = outcome
        """`definite`: the call had no effect and never will. `unknown`: it may have taken effect, or still may."""
        self.retryable = retryable
        """The cause is temporary. The client has already retried as far as that was safe."""
        self.status = status
        self.details = details or {}
        self.url = url
        self.trace_id = trace_id

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"


class LockHeldError(MufakatError):
    """The code `lock_held`: the wait has ended, and the lock is still taken."""


class LockLostError(MufakatError):
    """The code `lock_lost`: the lease has ended, or may have."""


class StaleTokenError(MufakatError):
    """The code `stale_token`: the resource has seen a larger fencing token."""


class JobFailedError(MufakatError):
    """The code `job_failed`: the awaited job has failed for good. `details` has its `id`, `reason` and `stack`."""


class JobPendingError(MufakatError):
    """The code `job_pending`: the wait has ended, and the job may still finish. `details` has its `id` and `state`."""


class VersionMismatchError(MufakatError):
    """The code `version_mismatch`: a store's key has another version. `details` has the `key` and its `version`."""


class OutOfRangeError(MufakatError):
    """The code `out_of_range`: an increment would leave its bounds. `details` has the `key` and its `value`."""


_CLASSES = {
    "lock_held": LockHeldError,
    "lock_lost": LockLostError,
    "stale_token": StaleTokenError,
    "job_failed": JobFailedError,
    "job_pending": JobPendingError,
    "version_mismatch": VersionMismatchError,
    "out_of_range": OutOfRangeError,
}
_FIELDS = tuple(vars(MufakatError("", "")))
"""An application can add other attributes to an error, for example with `add_note`."""


def new_error(code: str, message: str, **facts: Any) -> MufakatError:
    return _CLASSES.get(code, MufakatError)(code, message, **facts)


def copy_error(error: MufakatError, **changes: Any) -> MufakatError:
    """Raising an exception changes its traceback, so an error that several callers share is copied for each."""
    copy = new_error(**{**{name: getattr(error, name) for name in _FIELDS}, **changes})
    copy.__cause__ = error.__cause__
    return copy


_PARAMETERS = {
    "lock_name": "name",
    "since_ms": "since",
    "until_ms": "until",
    "start_at_ms": "start_at",
    "end_at_ms": "end_at",
}
"""The fields of the API that the client's parameters call differently."""
_TERMS = re.compile(
    rf"""(?x) "(?:[^"\\]|\\.)*" | \b(?:{"|".join(_PARAMETERS)})\b
    | (?P<time> a\ time\ in\ milliseconds\ since\ 1970 (?:,\ and\ not\ in\ seconds)? )"""
)


def in_client_terms(message: str) -> str:
    """Rewrites a node's message, so that it names the client's parameters and types. Quoted text is the user's."""
    return _TERMS.sub(
        lambda term: "a datetime from 1974 to 5137" if term["time"] else _PARAMETERS.get(term[0], term[0]), message
    )


def is_from_signal(error: BaseException) -> bool:
    """Whether a signal handler has raised the error, which can then have any class and appear in any `try` block.

    Python calls such a handler with the frame that it interrupts, so the traceback shows that frame as an argument.
    """
    frames = (frame for frame, _ in traceback.walk_tb(error.__traceback__))
    for interrupted, called in itertools.pairwise(frames):
        for value in list(called.f_locals.values()):
            if value is interrupted or (type(value) is tuple and value and value[-1] is interrupted):
                return True
    return False


def bad_request(message: str) -> MufakatError:
    return MufakatError("bad_request", message)


def closed_error(outcome: Outcome = "definite") -> MufakatError:
    return MufakatError("closed", "The client has been closed.", outcome=outcome)


def crowded_error() -> MufakatError:
    return MufakatError("no_connection", "Too many earlier calls are still under way.", retryable=True)


def connection_error(url: str, why: object, outcome: Outcome) -> MufakatError:
    return MufakatError("no_connection", f"{url} does not answer: {why}.", url=url, outcome=outcome, retryable=True)
