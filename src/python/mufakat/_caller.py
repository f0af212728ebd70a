"""Runs operations on a cluster. `Nodes` chooses the node for each attempt, and `Retries` allows another."""

import functools
import json
import math
import os
import threading
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from . import _limits as limits
from ._batches import Batches, Part
from ._clock import monotonic, time
from ._connection import Connection, SilenceError, is_network_failure
from ._descriptors import is_shortage
from ._errors import MufakatError, closed_error, connection_error, copy_error, crowded_error, warn_once
from ._flights import Flights
from ._lines import Lines
from ._nodes import Node, Nodes
from ._replies import Reply
from ._retries import Retries
from ._routes import (
    CLAIM_JOBS,
    PUBLISH_BATCH,
    PUBLISH_EVENTS,
    READ_CHANGES,
    READ_TOPIC,
    SUBSCRIBE,
    Fields,
    Route,
    format_request,
    read_reply,
)
from ._serializer import PLAIN, Serializer
from ._settings import Settings
from ._threads import Threads
from ._values import random_id
from ._waiting import BACKGROUND, PerLoop, Signal, Waiter

TICK = 0.25
"""The seconds between two looks at an unanswered request. Counting ticks keeps a pause here from blaming the node."""
PROBE_TICKS = 4
SILENT_TICKS = 8
UNSAFE_SILENT_TICKS = 20
"""A request that cannot be repeated waits longer for a silent node, because giving up fails its call."""
OPEN_TIMEOUT = 1.0
MAX_TIMEOUT_FACTOR = 4
BALANCED_ATTEMPT = 6.0
"""Behind a load balancer, a probe may reach another node than the request. This outlasts a node's wait for a leader."""
MAX_WAIT = limits.MAX_WAIT_MS / 1000
HAND_OVER = MAX_WAIT * 0.75
TURN = 10.0
"""How long a wait keeps one of the sockets for turns. It covers the default wait for a lock."""
MIN_POLL = 0.25
POLLS_PER_SECOND = 200
"""About how often all calls together ask, if they find no socket to wait on."""
SERVICES = {
    "locks": "locks",
    "semaphores": "locks",
    "fences": "locks",
    "queues": "queues",
    "jobs": "queues",
    "topics": "queues",
    "stores": "queues",
    "cache": "cache",
    "ledger": "ledger",
}
"""Splits the lane `calls` by the first word of a route's name, because one service can fail while the others work."""
MAX_REFUSALS = 3
"""A listener's read fails at a limit after this many attempts. Fewer refusals can be a burst of other requests."""


@dataclass(slots=True)
class Call:
    route: Route
    fields: Fields
    wait: float = 0
    """How long the node may wait. A retry asks only for the rest. It is shortened if sockets are scarce."""
    timeout: float | None = None
    """The time for all attempts, on top of the wait. Defaults to the client's."""
    attempt_timeout: float = math.inf
    """The time for an attempt of the first round, on top of the wait."""
    retry_for: float = math.inf
    stop: Signal | None = None
    """Ends the call with the code `closed`. Defaults to the closing of the client."""
    on_send: Callable[[], None] | None = None
    """Called just before each attempt. The result belongs to the last one."""
    on_turn: Callable[[], None] | None = None
    """Called when the earlier calls have made room."""
    lane: str | None = "calls"
    """Each lane has its own sockets, so that stuck requests cannot delay a release. None waits for no turn."""
    socket_wait: float | None = None
    """How long a call with a `wait` waits for a socket. Defaults to the interval of polling."""
    undo: Callable[[Fields, Waiter], Awaitable[object]] | None = None
    """Gets the result in the background, if the call is cancelled while its reply is on the way."""
    serializer: Serializer = PLAIN
    """The client's, if the fields or the result hold the application's data."""
    part: Part | None = None
    """Lets the call share a request with concurrent calls."""
    is_merged: bool = False
    """It carries several calls."""


class Caller:
    """It belongs to one process. The child of a `fork` gets a new one, with connections and ids of its own."""

    def __init__(self, settings: Settings) -> None:
        self.pid = os.getpid()
        self.name = settings.process_name()
        self.timeout = settings.timeout
        self.nodes = Nodes(settings)
        self._may_be_balanced = not settings.discover
        self.closing = Signal()
        self.close_by = math.inf
        self.unfinished: set[Signal] = set()
        """The work that `close` waits for."""
        self.lines = PerLoop(Lines)
        self.flights = PerLoop(functools.partial(Flights, settings.serializer, self.closing))
        self._batches = PerLoop(Batches)
        self._clean_ups = (Threads(8), Threads(2))
        self._ids = _RequestIds()

    async def call(self, waiter: Waiter, call: Call) -> Fields:
        route = call.route
        call.stop = call.stop or self.closing
        if self._may_be_balanced and route.repetition != "unsafe":
            call.attempt_timeout = min(call.attempt_timeout, BALANCED_ATTEMPT)
        try:
            if call.lane is None or waiter is BACKGROUND:
                return await self._send(waiter, call)
            if call.part is not None:
                batches, timeout = self._batches.get(waiter), call.timeout or self.timeout
                return await batches.send(waiter, call, call.part, self._send_in_turn, timeout)
            if route is PUBLISH_BATCH or route is PUBLISH_EVENTS:
                await self._batches.get(waiter).follow(waiter, call, call.timeout or self.timeout)
            return await self._send_in_turn(waiter, call)
        except MufakatError as error:
            subject = call.fields.get(route.subject)
            shown = f" {json.dumps(subject[: limits.MAX_SHOWN_NAME], ensure_ascii=False)}" if subject else ""
            raise copy_error(error, message=f"{error.message} ({route.name}{shown})") from error.__cause__

    def begin(self, signal: Signal | None = None) -> Callable[[], None]:
        """Makes `close` wait until the returned function is called."""
        finished = signal or Signal()
        self.unfinished.add(finished)

        def finish() -> None:
            self.unfinished.discard(finished)
            finished.set()

        return finish

    def clean_up(self, work: Callable[[Waiter], Awaitable[object]], delay: float = 0) -> Signal:
        """Runs the work in the background, and returns the signal of its end. Closing ends the delay."""
        finished = Signal()
        finish = self.begin(finished)
        due = monotonic() + delay

        async def task() -> None:
            try:
                await BACKGROUND.wait(self.closing, due - monotonic())
                await work(BACKGROUND)
            finally:
                finish()

        self._clean_ups[delay > 0].submit(task)
        return finished

    async def complete(self, waiter: Waiter, work: Callable[[Waiter], Awaitable[object]]) -> None:
        """Runs work that can be repeated. After a cancellation or Ctrl-C, it starts again in the background."""
        try:
            await work(waiter)
        except BaseException as error:
            if not isinstance(error, MufakatError):
                self.clean_up(work)
            raise

    async def _send_in_turn(self, waiter: Waiter, call: Call) -> Fields:
        """A wait that gets no socket of its own waits for one turn or not at all, and its caller asks again.

        It must not just stay in line, because the waits ahead of it may last until it has got and released its lock.
        """
        lines, budget, place = self.lines.get(waiter), self.nodes.budget, Signal()
        lane: str | None = "waits"
        try:
            if call.wait > 0:
                asked = monotonic()
                if await lines.enter(waiter, lane, budget.waits, place, call.socket_wait or 0):
                    call.wait = max(0.001, call.wait - (monotonic() - asked))
                    return await self._send(waiter, call)
                lane, place, poll_interval = "turns", Signal(), 0.0
                if call.socket_wait is None:
                    poll_interval = max(MIN_POLL, lines.count_waiting(lane) / POLLS_PER_SECOND)
                if call.socket_wait != 0:
                    warn_once(
                        f"All {budget.waits} sockets for waits are in use. Further calls take turns, and other "
                        "processes can overtake them. An eighth of `ulimit -n` may wait, up to 4,096."
                    )
                if await lines.enter(waiter, lane, budget.turns, place, min(call.wait, poll_interval)):
                    call.wait = min(max(0.001, call.wait - (monotonic() - asked)), TURN)
                    return await self._send(waiter, call)
                call.wait = call.fields[call.route.wait] = 0
            lane, place = call.lane, Signal()
            if lane == "calls":
                lane = SERVICES.get(call.route.name.partition(".")[0], lane)
            # The time for a turn does not shorten the timeout, because it says nothing about the nodes.
            if not await lines.enter(waiter, lane, budget.calls, place, self.timeout):
                raise crowded_error()
            began = monotonic()
            # A line of any length is healthy while the cluster answers. A miss or a held lock is an answer too.
            try:
                result = await self._send(waiter, call)
            except MufakatError as error:
                if error.retryable:
                    lines.mark_stuck(lane, (monotonic() - began) / 2)
                else:
                    lines.restart_waits(lane)
                raise
            lines.restart_waits(lane)
            return result
        finally:
            try:
                lines.leave(lane, place)
            finally:
                lines.leave(lane, place)

    async def _send(self, waiter: Waiter, call: Call) -> Fields:
        if call.on_turn is not None:
            call.on_turn()
        sequence = self._ids.take() if call.route.repetition == "deduplicated" else None
        try:
            return await self._retry(waiter, call, monotonic(), call.wait + (call.timeout or self.timeout), sequence)
        finally:
            if sequence is not None:
                self._ids.finish(sequence)

    async def _retry(self, waiter: Waiter, call: Call, start: float, budget: float, sequence: int | None) -> Fields:
        retries = Retries(call.route.repetition, budget, call.retry_for)
        wants_leader = call.route.subject in ("lock_name", "semaphore", "resource")
        followed = call.fields[call.route.subject] if call.route in (READ_TOPIC, READ_CHANGES) else None
        # After a long sleep of this machine, the cluster has forgotten the request id and would execute it again.
        forgotten_at = time() + call.wait + limits.MAX_RETRY_MS / 1000
        node = self.nodes.choose(wants_leader, followed)
        while True:
            began = monotonic()
            if sequence is not None:
                call.fields["request_id"] = self._ids.format(sequence)
            try:
                # A slow or distant cluster gets more time in each round.
                timeout_factor = min(1 + retries.count // len(self.nodes.all), MAX_TIMEOUT_FACTOR)
                return await self._attempt(waiter, call, node, start + call.wait, start + budget, timeout_factor)
            except MufakatError as error:
                lacks_socket = is_shortage(error.__cause__)
                if error.retryable and error.code != "limit" and not lacks_socket:
                    self.nodes.fail(node)
                retries.record(error, node, monotonic() - began)
                # A listener must learn that the node has no room for it. The last retry would succeed, without a wait.
                if followed is not None and call.wait > 0 and error.code == "limit" and retries.count >= MAX_REFUSALS:
                    raise
                # A batch may never fit within a limit that each of its calls does.
                if call.is_merged and error.code == "limit" and retries.failure().outcome == "definite":
                    raise
            if lacks_socket and call.wait > 0 and not call.socket_wait:
                # A poll can share the connection that is kept for renewals.
                await waiter.wait(call.stop or self.closing, min(call.wait, MIN_POLL))
                call.wait = call.fields[call.route.wait] = 0
            node = self.nodes.most_idle() if lacks_socket else self.nodes.choose(wants_leader, followed)
            pause = retries.pause(node, monotonic() - start)
            if pause is not None:
                await waiter.wait(call.stop or self.closing, pause)
            if pause is None or time() > forgotten_at:
                raise retries.failure()

    async def _attempt(
        self, waiter: Waiter, call: Call, node: Node, wait_end: float, end: float, timeout_factor: int
    ) -> Fields:
        """Waits for longer than one request can, if need be.

        The requests of one owner share a place in the queue, so each next one joins before the previous one has ended.
        """
        route, nodes = call.route, self.nodes
        end = min(end, max(wait_end, monotonic()) + call.attempt_timeout * timeout_factor)
        sent: list[Connection] = []
        has_handed_over = False
        try:
            while True:
                if self.pid != os.getpid() or (call.stop and call.stop.is_set):
                    raise closed_error()
                rest = max(0, wait_end - monotonic())
                if call.wait > 0:
                    call.fields[route.wait] = math.ceil(min(rest, MAX_WAIT) * 1000) / 1000
                request = format_request(route, call.fields, call.serializer)
                open_timeout = max(0.001, min(OPEN_TIMEOUT * timeout_factor, end - monotonic()))
                sent.append(connection := await nodes.take(waiter, node, open_timeout, will_wait=rest > 0))
                if call.on_send is not None:
                    call.on_send()
                connection.begin(*request)
                until = monotonic() + HAND_OVER if rest > MAX_WAIT else end
                reply = await self._receive(waiter, call, node, connection, until, timeout_factor)
                if reply is not None:
                    nodes.give_back(node, sent.pop())
                    return read_reply(node.url, reply, call.serializer)
                if rest <= MAX_WAIT:
                    raise connection_error(node.url, "no reply in time", "unknown")
                has_handed_over = True
                if len(sent) > 1:
                    nodes.discard(sent.pop(0))
        except BaseException as error:
            if isinstance(error, MufakatError) and has_handed_over and error.code != "lock_held":
                # The previous request of the wait may still be granted.
                error.outcome = "unknown"
            if call.undo is not None and sent and not isinstance(error, MufakatError):
                self.clean_up(functools.partial(self._undo, call.undo, node, sent.pop()))
            raise
        finally:
            # Closing the socket withdraws a request that the node has not begun (rule Q5).
            for connection in sent:
                nodes.discard(connection)

    async def _undo(
        self, undo: Callable[[Fields, Waiter], Awaitable[object]], node: Node, connection: Connection, waiter: Waiter
    ) -> None:
        try:
            reply = await connection.advance(waiter, monotonic() + OPEN_TIMEOUT)
        except OSError:
            return
        finally:
            self.nodes.discard(connection)
        if reply is not None:
            await undo(read_reply(node.url, reply), waiter)

    async def _receive(
        self, waiter: Waiter, call: Call, node: Node, connection: Connection, until: float, timeout_factor: int
    ) -> Reply | None:
        most = UNSAFE_SILENT_TICKS if call.route.repetition == "unsafe" else SILENT_TICKS * timeout_factor
        silent, replies = 0, node.replies
        # A stopping worker takes back what its poll may have got. Other calls get the rest of a tick for their reply.
        stop = call.stop if call.wait > 0 and call.route in (SUBSCRIBE, CLAIM_JOBS) else None
        try:
            while (reply := await connection.advance(waiter, min(until, monotonic() + TICK), stop)) is None:
                if monotonic() >= until:
                    break
                if self.pid != os.getpid() or (call.stop and call.stop.is_set):
                    raise closed_error("unknown")
                silent, replies = (silent + 1 if node.replies == replies else 0), node.replies
                if silent >= most:
                    raise SilenceError(f"it was silent for {most * TICK:g} s")
                if silent >= PROBE_TICKS:
                    self.nodes.probe(node)
        except Exception as error:
            if not is_network_failure(error):
                raise
            raise connection_error(node.url, getattr(error, "strerror", None) or error, "unknown") from error
        return reply


class _RequestIds:
    """Numbers the changes to queues and stores, so that the cluster executes each once (rule Q1)."""

    def __init__(self) -> None:
        self._client = random_id()
        self._last = 0
        self._unfinished: set[int] = set()
        self._mutex = threading.RLock()

    def take(self) -> int:
        with self._mutex:
            self._last = sequence = self._last + 1
            self._unfinished.add(sequence)
            return sequence

    def format(self, sequence: int) -> str:
        """The cluster forgets the results below the lowest unfinished sequence, and refuses late copies of those."""
        with self._mutex:
            return f"{self._client}:{sequence}:{min(self._unfinished)}"

    def finish(self, sequence: int) -> None:
        with self._mutex:
            self._unfinished.discard(sequence)
