"""Takes a queue's jobs through claims.

A claim whose reply was missed may have taken jobs. The worker repeats it with the same request id, and so gets the same
jobs and tokens. It numbers its claims as a client of its own, because a claim that waits would hold back the floor of
the process's other request ids (rule Q1).
"""

import functools
import json
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from . import _limits as limits
from ._attempt import Attempt, Handler
from ._caller import Call
from ._client import Client
from ._errors import MufakatError, is_from_signal, log
from ._job_attempt import JobAttempt
from ._leases import now
from ._routes import CLAIM_JOBS, Fields
from ._serializer import Serializer
from ._values import Duration
from ._waiting import Waiter
from ._worker import ATTEMPT, WAIT, Worker

_STRING = r'"[^"\\]*(?:\\.[^"\\]*)*"'
_JOB_DEPTH = 3
"""A job is in a list in the reply."""


@dataclass
class _Claim:
    """A node refuses a repeat with other fields, so they stay as they are, even if more slots become free."""

    fields: Fields
    since: tuple[float, float] = field(default_factory=now)
    sends: int = 0
    generation: int = 0


class JobWorker(Worker):
    def __init__(
        self,
        client: Client,
        queue: str,
        handler: Handler,
        concurrency: int,
        visibility: Duration,
        handler_timeout: Duration | None,
        terms: Fields,
    ) -> None:
        super().__init__(client, queue, handler, concurrency, visibility, handler_timeout)
        self._terms = {**terms, "queue": queue, "visibility": self._visibility}
        self._reader = _ClaimReader(client.serializer)
        self._sequence = 0
        self._open: _Claim | None = None
        """The claim that may hold jobs of which this worker does not know."""

    async def _poll(self) -> None:
        free = self._concurrency - len(self._held)
        if free <= 0:
            return
        if self._open is None:
            self._sequence += 1
            own = {"request_id": f"{self._id}:{self._sequence}:{self._sequence}", "worker": self._keeper.caller.name}
            self._open = _Claim({**self._terms, **own, "max": min(free, limits.MAX_CLAIMED_JOBS)})
        claim, is_repeat = self._open, self._open.sends > 0
        try:
            attempts = await self._send(self._waiter, claim, Call(CLAIM_JOBS, {}, WAIT, stop=self._stopping))
        except MufakatError as error:
            if error.outcome == "definite" and not is_repeat:
                self._open = None
            raise
        for attempt in attempts:
            self._dispatch(attempt)
        # An empty claim is not remembered, so an unanswered copy could still take jobs. The next repeat gets those.
        if attempts or claim.sends == 1:
            self._open = None

    async def _give_back(self, unstarted: list[Attempt], is_refused: bool) -> None:
        for attempt in unstarted:
            self._release(attempt)
        if is_refused:
            return
        try:
            await self._keeper.caller.complete(self._waiter, self._release_open_claim)
        except MufakatError as error:
            log.warning("A job of queue %r may stay active until it stalls: %s", self._queue, error)

    async def _release_open_claim(self, waiter: Waiter) -> None:
        if self._open is None or self._open.sends == 0:
            return
        self._outlast_stop(call := Call(CLAIM_JOBS, {}))
        # Ctrl-C may have come while the claim's jobs were being dispatched.
        known = {attempt.token for attempt in self._held.copy()}
        for attempt in await self._send(waiter, self._open, call):
            if attempt.token not in known:
                self._held.add(attempt)
                self._release(attempt)
        self._open = None

    def _release(self, attempt: Attempt) -> None:
        self._keeper.caller.clean_up(functools.partial(self._settle, attempt, attempt.release()))

    async def _send(self, waiter: Waiter, claim: _Claim, call: Call) -> list[JobAttempt]:
        caller = self._keeper.caller

        def on_send() -> None:
            claim.sends += 1
            claim.generation = caller.nodes.generation

        call.fields, call.on_send, call.serializer = dict(claim.fields), on_send, self._reader
        # A worker has one such request at a time, and must not depend on the waits of others.
        call.lane = None
        call.attempt_timeout = min(call.attempt_timeout, ATTEMPT)
        reply = await caller.call(waiter, call)
        for warning in reply.get("warnings", []):
            log.warning("%s", warning)
        visibility = reply["visibility_ms"] / 1000
        attempts = [JobAttempt(self._client, self._keeper, self._queue, job, visibility) for job in reply["jobs"]]
        for attempt in attempts:
            attempt.since, attempt.generation = claim.since, claim.generation
        return attempts


class _ClaimReader(Serializer):
    """Python refuses very long integers and very deep values. Such a job must fail alone, and not block its claim."""

    def __init__(self, serializer: Serializer) -> None:
        self._serializer = serializer

    def read(self, body: bytes | str) -> Any:
        try:
            return self._serializer.read(body)
        except (ValueError, RecursionError) as error:
            if is_from_signal(error):
                raise
        reply = body.decode() if isinstance(body, bytes) else body
        jobs, rest, copied = [], [], 0
        for start, end in _job_spans(reply):
            jobs.append(self._read_job(reply[start:end]))
            rest.append(reply[copied:start] + "0")
            copied = end
        output = json.loads("".join(rest) + reply[copied:])
        return {**output, "jobs": jobs} if isinstance(output, dict) else output

    def _read_job(self, source: str) -> Any:
        try:
            return self._serializer.read(source)
        except (ValueError, RecursionError) as error:
            # A job's id comes before its values, and its count of attempts and its token come after them.
            found = re.match(rf'(?s)\{{"id":({_STRING}).*"attempts_made":(\d+).*"token":({_STRING})\}}$', source)
            if found is None or is_from_signal(error):
                raise
            job_id, made, token = map(json.loads, found.groups())
            return {"id": job_id, "attempts_made": made, "token": token, "unreadable": str(error)}


def _job_spans(reply: str) -> Iterator[tuple[int, int]]:
    depth = start = 0
    for match in re.finditer(rf"{_STRING}|[][{{}}]", reply):
        if match[0] in ("[", "{"):
            depth += 1
            start = match.start() if depth == _JOB_DEPTH else start
        elif match[0] in ("]", "}"):
            if depth == _JOB_DEPTH:
                yield start, match.end()
            depth -= 1
