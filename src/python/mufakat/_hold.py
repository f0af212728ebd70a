"""One acquisition of a lock or of permits, as "Holding a lock" in docs/reference/own-client.md describes it."""

import itertools
import json
import secrets
from collections.abc import Callable

from . import _limits as limits
from ._caller import Call
from ._clock import monotonic
from ._errors import MufakatError, closed_error, copy_error, log
from ._leases import JUMP, Keeper, Lease, now
from ._routes import ACQUIRE_LOCK, RELEASE_LOCK, RELEASE_PERMITS, Fields, Route
from ._waiting import Signal, Waiter

KEEPS_WAITING = {"lock_held", "no_connection", "no_leader", "outcome_unknown"}
PAUSE = 0.05
CLOSING_ATTEMPT = 0.5
"""A closing client tries the next node after this long, so that a paused node does not delay the exit."""
INTERRUPTED_WAIT = 1.0
"""How long a cancellation or Ctrl-C waits for the release, which then goes on in the background."""
CROWDED = (
    "This process had more callers than sockets for them, so other processes may have overtaken this call. "
    "A higher `ulimit -n` lets up to 128 callers wait in the cluster."
)
_counter = itertools.count(1)


class Hold(Lease):
    """A lost hold is not released until its user says so, because the user's work may still be running."""

    def __init__(self, keeper: Keeper, route: Route, fields: Fields, ttl: float) -> None:
        self.name: str = fields[route.subject]
        super().__init__(keeper, f"The lease of {json.dumps(self.name, ensure_ascii=False)}", ttl)
        # Nodes know this form, and never drop such an owner's release as late.
        self.owner = f"{self.caller.name}~{secrets.token_hex(10)}-{next(_counter)}"
        self.grant: Fields = {}
        self.leave_block: Callable[[], None] | None = None
        """Set while a `with` block uses the hold."""
        self.handle: Callable[[], object] = lambda: self
        """A weak reference to the application's object."""
        self.outlives_handle = False
        """True while the application is in charge of the release. It may hold a lock without keeping its object."""
        self._route = route
        self._fields = {**fields, "owner": self.owner, "ttl": round(ttl, 3), "timeout": 0}
        self._unanswered = 0
        """Attempts without a known result. Such an attempt may still reach the cluster."""
        self._is_released = False
        self.is_given_back = False
        """The cluster has confirmed the release."""

    def tend(self) -> float:
        # A signal handler can raise between any two steps of a `with` statement, so that no `finally` sees the lock.
        if self.handle() is None and not self.outlives_handle and self in self.keeper.leases:
            if self.leave_block is not None:
                log.warning("%s ends, because its `with` block was dropped.", self.title)
                self.lose("has ended because its `with` block was dropped")
                self.leave_block()
            self.keeper.remove(self)
            self.caller.clean_up(self._give_back)
        return super().tend()

    async def acquire(self, waiter: Waiter, wait: float) -> None:
        finish = self.caller.begin()
        try:
            await (self._wait_in_line if wait > 0 else self._wait_for_grant)(waiter, monotonic() + wait)
            self.keeper.add(self)
            if self.caller.closing.is_set:
                raise closed_error()
        except BaseException:
            self._abandon()
            raise
        finally:
            finish()

    async def claim(self, waiter: Waiter) -> bool:
        """Takes the lock, and leaves it to expire. After a failure it is released, so that another process can win."""
        try:
            await self._submit(waiter, Call(self._route, dict(self._fields)))
        except BaseException as error:
            self._abandon()
            if isinstance(error, MufakatError) and error.code == "lock_held":
                return False
            raise
        if monotonic() - self.since[0] >= self.ttl:
            raise self.error("took longer than keep, so another claim may have come and gone; raise keep")
        return True

    async def release(self, waiter: Waiter) -> bool:
        """Returns False if the lease had been lost. A hold that cannot be released expires, so it raises no error."""
        self.outlives_handle = False
        self.check()
        if not self.is_orphan() and not self._is_released:
            self._is_released = True
            await self.caller.complete(waiter, self._give_back)
        return self.loss is None

    async def leave(self, waiter: Waiter, raised: BaseException | None) -> None:
        """Ends a `with` block. A loss does not replace a cancellation, Ctrl-C or an exit."""
        leave_block, self.leave_block = self.leave_block, None
        try:
            if isinstance(raised, Exception | None) or self.is_orphan():
                await self.release(waiter)
            else:
                await waiter.wait(self.caller.clean_up(self.release), INTERRUPTED_WAIT)
        finally:
            if leave_block is not None:
                leave_block()
        if self.loss is not None and isinstance(raised, Exception | None):
            # The block has run, so it may have had an effect.
            raise copy_error(self.loss, outcome="unknown") from raised or self.loss.__cause__

    async def renew(self, waiter: Waiter) -> None:
        try:
            call = self.request(self._route, dict(self._fields), self.assert_held)
            grant, since = await self._submit(waiter, call)
        except MufakatError as error:
            # Only a conflict proves that the hold has ended. After other failures the keeper tries again.
            if error.code not in ("lock_held", "semaphore_limit"):
                raise
            grant = {}
        if grant.get("fencing_token") != self.grant["fencing_token"]:
            self.lose("has ended in the cluster")
            self.loss = self.loss or self.error("has ended in the cluster")
            # A renewal after the end of the hold has acquired it again, and another holder may have come between.
            self.caller.clean_up(self.release)
        elif self.check():
            self.since = since

    async def _wait_in_line(self, waiter: Waiter, wait_end: float) -> None:
        """Callers queue in the cluster. Only a crowd also waits here, so that a few locks cannot take all sockets.

        A caller whose wait ends in the line still asks once, which gets it the cluster's refusal with the holders.
        """
        sharing = self._fields.get("limit") or self._fields.get("lock_type")
        lines, key, place = self.caller.lines.get(waiter), (self.name, sharing), Signal()
        is_admitted = True
        try:
            is_admitted = await lines.enter(
                waiter, key, self.caller.nodes.budget.crowds, place, wait_end - monotonic(), is_shared=True
            )
            await self._wait_for_grant(waiter, max(wait_end, monotonic()))
        except MufakatError as error:
            # A place is set only if it had to wait for its admission.
            if error.code == "lock_held" and (place.is_set or not is_admitted):
                raise copy_error(error, message=f"{error.message} {CROWDED}") from error.__cause__
            raise
        finally:
            try:
                lines.leave(key, place, has_given_up=not self.grant)
            finally:
                lines.leave(key, place)

    async def _wait_for_grant(self, waiter: Waiter, wait_end: float) -> None:
        end = wait_end + self.caller.timeout
        # The lock may be free, so the first request does not wait for the sockets of other waits.
        socket_wait: float | None = 0
        while (start := monotonic()) < end:
            call = Call(
                self._route, dict(self._fields), max(0, wait_end - start), min(self.caller.timeout, end - start)
            )
            call.socket_wait, socket_wait = socket_wait, None
            try:
                self.grant, self.since = await self._submit(waiter, call)
                # The deadline counts from before the wait. No token has been handed out yet, so a new one is as good.
                if self.renew_in() <= 0:
                    call = Call(self._route, dict(self._fields), attempt_timeout=self.usable / 2, lane=self.lane)
                    self.grant, self.since = await self._submit(waiter, call)
                if self.remaining() > 0 and not self.is_orphan():
                    return
            except MufakatError as error:
                # Lease time may run faster than this clock, so a nearly complete wait counts as complete.
                if wait_end - monotonic() <= (JUMP if call.wait else 0) or error.code not in KEEPS_WAITING:
                    # A node's advice names the field of the HTTP API.
                    raise copy_error(error, message=error.message.replace("`timeout`", "`wait`")) from error.__cause__
                await waiter.wait(self.caller.closing, PAUSE)
        raise self.error("expired before its grant arrived; raise ttl")

    async def _submit(self, waiter: Waiter, call: Call) -> tuple[Fields, tuple[float, float]]:
        before, since, check = self._unanswered, self.since, call.on_send

        def on_send() -> None:
            nonlocal since
            if check is not None:
                check()
            self.generation = self.caller.nodes.generation
            self._unanswered += 1
            since = now()

        call.on_send = on_send
        try:
            grant = await self.caller.call(waiter, call)
        except MufakatError as error:
            if error.outcome == "definite":
                self._unanswered = before
            raise
        self._unanswered -= 1
        self.caller.nodes.leader = grant["leader"]
        return grant, since

    def _abandon(self) -> None:
        self.on_lost = None
        if (self._unanswered or self.grant) and not self.is_orphan():
            self.keeper.remove(self)
            self.caller.clean_up(self.release)

    async def _give_back(self, waiter: Waiter) -> None:
        self.keeper.remove(self)
        self.ended.set()
        # Otherwise the release could overtake a renewal, which would acquire the lock again.
        renewal = self.renewal
        if renewal is not None:
            is_over = await waiter.wait(renewal, CLOSING_ATTEMPT if self.caller.closing.is_set else self.caller.timeout)
            self._unanswered += not is_over
        try:
            token = self.grant.get("fencing_token")
            has_ended = (await self._send_release(waiter)).get("fencing_token", token) != token
            self.is_given_back = True
        except MufakatError as error:
            # An earlier attempt may have released the hold, or it may have expired since the user let go of it.
            is_gone = error.code in ("not_held", "not_owner") and error.outcome == "definite"
            if error.retryable and self.remaining() > 0:
                log.warning("%s could not be released, and blocks others until it expires: %s", self.title, error)
            has_ended = self.is_orphan() or (is_gone and self.remaining() > 0)
        finally:
            # An abandoned attempt may be granted after the release. If it comes later still, its hold has to expire.
            # A second release that overtook the first would look like a loss, so its delay begins only now.
            if self._unanswered > 0:
                self.caller.clean_up(self._send_release, delay=limits.WAITER_GRACE_MS / 1000)
        if has_ended:
            self.loss = self.loss or self.error("has ended in the cluster")

    async def _send_release(self, waiter: Waiter) -> Fields:
        """Releases by owner, because an unanswered attempt may have got a token that this process has not seen."""
        route = RELEASE_LOCK if self._route is ACQUIRE_LOCK else RELEASE_PERMITS
        call = self.request(route, {route.subject: self.name, "owner": self.owner})
        call.retry_for = self.ttl
        if self.caller.closing.is_set:
            call.attempt_timeout = call.retry_for = CLOSING_ATTEMPT
            call.timeout = 3 * CLOSING_ATTEMPT
        return await self.caller.call(waiter, call)
