"""The life of a client: it follows its process through `fork`, and closes when the interpreter ends."""

import atexit
import functools
import os
import weakref
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

from ._caller import Call, Caller
from ._clock import monotonic
from ._hold import Hold
from ._leases import Keeper
from ._routes import Fields
from ._settings import Settings
from ._waiting import BLOCKING, Waiter, run

CLOSE_TIMEOUT = 2.0
"""How long closing waits for workers and `with` blocks. Each confirmed release starts that time again."""

_keepers: weakref.WeakSet[Keeper] = weakref.WeakSet()
"""A keeper with leases outlives a client that the application has dropped."""


class Client:
    def __init__(self, settings: Settings, waiter: Waiter) -> None:
        self.waiter = waiter
        self.serializer = settings.serializer
        self._settings = settings
        self._keeper = Keeper(Caller(settings))
        self._successors: dict[Keeper, Keeper] = {}
        _keepers.add(self._keeper)

    @property
    def keeper(self) -> Keeper:
        """Compares the pid, because a server that forks in C, such as uWSGI, may not run Python's hooks."""
        if (inherited := self._keeper).caller.pid != os.getpid():
            inherited.caller.nodes.disown()
            # Several threads of the child may get here at once, and an inherited mutex could be taken.
            own = self._successors.setdefault(inherited, Keeper(Caller(self._settings)))
            own.caller.closing.is_set |= inherited.caller.closing.is_set
            _keepers.add(own)
            self._keeper = own
        return self._keeper

    async def call(self, call: Call) -> Fields:
        return await self.keeper.caller.call(self.waiter, call)

    async def pages(self, call: Call) -> AsyncIterator[Fields]:
        """Repeats the call with each reply's `next`, until a reply has none."""
        after = call.fields.get("after")
        while True:
            yield (page := await self.call(replace(call, fields={**call.fields, "after": after})))
            if (after := page.get("next")) is None:
                return

    async def items(self, call: Call, member: str) -> AsyncIterator[Any]:
        """Yields the items of a paged list, which each reply has in `member`."""
        async for page in self.pages(call):
            for item in page[member]:
                yield item

    async def close(self) -> None:
        await _close(self.keeper, self.waiter)


async def _close(keeper: Keeper, waiter: Waiter) -> None:
    """A lock whose `with` block ignores the loss is left to expire, because its work is still running."""
    caller = keeper.caller
    if caller.pid != os.getpid():
        return
    caller.close_by = min(caller.close_by, monotonic() + CLOSE_TIMEOUT)

    async def release(hold: Hold, waiter: Waiter) -> None:
        if monotonic() < caller.close_by + CLOSE_TIMEOUT:
            await hold.release(waiter)
        if hold.is_given_back:
            caller.close_by = monotonic() + CLOSE_TIMEOUT

    caller.closing.set()
    holds = [lease for lease in keeper.leases.copy() if isinstance(lease, Hold)]
    for hold in holds:
        hold.lose("has ended because the client was closed")
    # The releases run in the background, where a cancellation does not reach them.
    for hold in holds:
        if hold.leave_block is None:
            caller.clean_up(functools.partial(release, hold))
    try:
        while (unfinished := caller.unfinished.copy()) and (rest := caller.close_by - monotonic()) > 0:
            await waiter.wait(unfinished.pop(), rest)
    finally:
        caller.nodes.close()


def _after_fork() -> None:
    for keeper in list(_keepers):
        keeper.caller.nodes.disown()


@atexit.register
def _close_all() -> None:
    for keeper in list(_keepers):
        run(_close(keeper, BLOCKING))


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
