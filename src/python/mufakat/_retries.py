"""The retry rules, applied to the failed attempts of one call. Times count from the start of the call."""

from ._errors import MufakatError, copy_error
from ._routes import Repetition
from ._values import jitter

FIRST_PAUSE = 0.02
MAX_PAUSE = 0.5
LASTING = {"internal", "disk_full", "store_full", "no_ledger", "cannot_sign", "quorum_at_risk"}
"""Another node may not have these errors, but waiting a few seconds will not cure them."""
STEADY = {"no_leader", "feature_level"}
"""A node that has given one of these is likely to give it again, after as long a time."""
KEPT = {"stale_attempt", "version_mismatch", "out_of_range", "not_integer"}
"""A shard keeps these refusals as the result of a request id, so no other copy of the request can succeed."""


class Retries:
    """Retries a temporary failure until the deadline, unless an attempt may have taken effect and a repeat is unsafe.

    Once an attempt's outcome is unknown, a later refusal does not make the call's outcome definite (rule Q2).
    """

    def __init__(self, repetition: Repetition, deadline: float, retry_for: float) -> None:
        """After `retry_for`, only the nodes that have had no attempt get one."""
        self.count = 0
        self._repetition = repetition
        self._deadline = deadline
        self._retry_for = retry_for
        self._tried: set[object] = set()
        self._last: MufakatError
        self._unknown: MufakatError | None = None
        self._refusal: MufakatError | None = None
        self._last_duration = 0.0

    def record(self, error: MufakatError, node: object, duration: float) -> None:
        self.count += 1
        self._tried.add(node)
        self._last = error
        self._last_duration = duration
        if error.outcome == "unknown" and self._repetition != "read":
            self._unknown = error
        # A node without a ledger says nothing about the request, so a validator's refusal is the one to report.
        if error.code != "no_connection" and not (error.code == "no_ledger" and self._refusal):
            self._refusal = error

    def pause(self, node: object, elapsed: float) -> float | None:
        """Returns the pause before an attempt on this node, or None if the call has failed."""
        if not self._last.retryable or (self._unknown and self._repetition == "unsafe"):
            return None
        if node not in self._tried:
            return 0 if elapsed + FIRST_PAUSE < self._deadline else None
        pause = min(MAX_PAUSE, FIRST_PAUSE * 2.0 ** min(self.count - len(self._tried), 10)) * jitter()
        # The deadline would cut another slow refusal short, and so turn a definite failure into an unknown outcome.
        needed = max(FIRST_PAUSE, self._last_duration if self._last.code in STEADY else 0)
        has_time = elapsed < self._retry_for and elapsed + pause + needed < self._deadline
        return pause if has_time and self._last.code not in LASTING else None

    def failure(self) -> MufakatError:
        last, unknown = self._last, self._unknown
        if last.retryable and unknown:
            message = f"{unknown.message} The request may have taken effect, or still may."
            return unknown if unknown.status else copy_error(unknown, code="outcome_unknown", message=message)
        error = (self._refusal or last) if last.retryable else last
        is_decided = self._repetition == "deduplicated" and error.code in KEPT
        return copy_error(error, outcome="definite" if unknown is None or is_decided else "unknown")
