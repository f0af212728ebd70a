"""What a worker needs of a message or a job that it holds."""

import math
import os
from collections.abc import Callable
from typing import Any, NamedTuple

from ._clock import monotonic
from ._errors import MufakatError, log
from ._leases import Keeper, Lease
from ._routes import Fields, Route
from ._serializer import PLAIN, Serializer
from ._waiting import Waiter

GONE = ("stale_attempt", "unknown_receipt")

Handler = Callable[[Any], object]


class Ending(NamedTuple):
    """The request that ends an attempt."""

    route: Route
    fields: Fields
    serializer: Serializer = PLAIN


class Attempt(Lease):
    """One run of a handler, from the arrival of its message or job until the cluster confirms its ending."""

    code = "delivery_lost"
    # Lease time stops in an outage, so the cluster may not have given the work to another worker.
    is_renewed_after_loss = True

    def __init__(self, keeper: Keeper, title: str, ttl: float, token: str) -> None:
        super().__init__(keeper, title, ttl)
        self.token = token
        self.is_acked = False
        """A transaction has acked the message. The queue removes it however the attempt ends (rule S3)."""
        self.returned: Ending | None = None
        """The ending of a handler that has returned. A cancellation can reach its slot before this value does."""
        self.on_lost = self._warn_of_loss
        self.deadline = math.inf
        """The end of the handler's time limit."""
        self.on_deadline: Callable[[], None] = lambda: None

    def check(self) -> bool:
        """The keeper's thread calls it too, so the time limit holds while a handler blocks its event loop."""
        if monotonic() >= self.deadline and self.caller.pid == os.getpid():
            self.on_deadline()
        return super().check()

    async def run(self, waiter: Waiter, handler: Handler) -> Ending:
        """Calls the handler, and raises its exception."""
        raise NotImplementedError

    def failure(self, error: BaseException) -> Ending:
        """It must be valid for any error, because a refusal would leave the attempt to time out."""
        raise NotImplementedError

    def release(self) -> Ending:
        """Returns the work to its queue without a failure."""
        raise NotImplementedError

    def replacement(self, ending: Ending, refusal: MufakatError) -> Ending | None:
        """Returns another ending if the cluster will never accept this one."""
        return None

    def lose_if_gone(self, refusal: MufakatError) -> None:
        """Handles the refusal of an extension. It raises any that leaves the attempt valid."""
        if refusal.code not in GONE:
            raise refusal
        self.keeper.remove(self)
        self.lose("has timed out")

    def _warn_of_loss(self, error: MufakatError) -> None:
        if not self.is_acked:
            log.warning("%s It may be delivered again.", error.message)
