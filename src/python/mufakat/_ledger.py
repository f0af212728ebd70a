"""Submitting to the ledger."""

import json
import os
import threading
from collections.abc import Mapping
from typing import Any, Literal, NamedTuple, TypedDict, overload

from . import _limits as limits
from ._caller import Call
from ._client import Client
from ._clock import time
from ._errors import MufakatError, bad_request
from ._routes import SUBMIT
from ._values import flag, integer, random_id, text

MAX_NAMES = 8
"""The names that one submission tries while other processes' timestamps conflict with its own."""
EPOCH = 1_735_689_600
"""Timestamps count from 2025 in fractions of a millisecond, as those of the JavaScript client do."""
TICKS_PER_MS = 4_096


class Identity(NamedTuple):
    """The ledger executes one request per identity (rule P8)."""

    client: str
    timestamp: int


class Confirmation(TypedDict):
    """One node's word that an entry was appended. It proves nothing."""

    sequence: int
    view: int
    digest: str
    operation: dict[str, Any]
    result: Any


class Receipt(Confirmation):
    """An entry with its proof. `mufakat ledger verify` accepts it as JSON."""

    certificate: dict[str, Any]


class Ledger:
    def __init__(self, client: Client) -> None:
        self._client = client
        self._identities = _Identities()

    @overload
    async def submit(
        self,
        operation: Mapping[str, Any],
        *,
        identity: tuple[str, int] | None = None,
        certificate: Literal[True] = True,
    ) -> Receipt: ...

    @overload
    async def submit(
        self, operation: Mapping[str, Any], *, identity: tuple[str, int] | None = None, certificate: bool
    ) -> Confirmation: ...

    async def submit(
        self, operation: Mapping[str, Any], *, identity: tuple[str, int] | None = None, certificate: bool = True
    ) -> Confirmation:
        """Appends a JSON object once. After an unknown outcome, submit it again with `error.details["identity"]`.

        `certificate=False` saves the work for the proof. You then trust the answering node.
        """
        certificate = flag("certificate", certificate)
        body = self._client.serializer.dump(dict(operation) if isinstance(operation, Mapping) else operation)
        if self._identities.pid != os.getpid():
            self._identities = _Identities()
        names = 0
        while True:
            own = self._identities.next() if identity is None else _read_identity(identity)
            fields = {"operation": body, **own._asdict(), "certificate": None if certificate else "0"}
            try:
                reply = await self._client.call(Call(SUBMIT, fields))
            except MufakatError as error:
                # An attempt may have taken effect, so a retry with a new identity would append the operation again.
                if error.outcome == "unknown":
                    error.details = {**error.details, "identity": own}
                    raise
                names += 1
                if error.code not in ("stale_timestamp", "timestamp_reused") or identity or names == MAX_NAMES:
                    raise
                self._identities.uses_left = 0
            else:
                confirmation = Confirmation(
                    sequence=reply["sequence"],
                    view=reply["view"],
                    digest=reply["digest"],
                    operation=json.loads(body),
                    result=reply["result"],
                )
                return Receipt(**confirmation, certificate=reply["certificate"]) if certificate else confirmation


def _read_identity(identity: object) -> Identity:
    if not isinstance(identity, tuple | list) or len(identity) != 2:
        raise bad_request("identity must be a client's name and a timestamp, such as ('billing', 1).")
    return Identity(text("identity.client", identity[0]), integer("identity.timestamp", identity[1], 0, 2**53 - 1))


class _Identities:
    """The ledger never forgets a name, so all processes draw from one pool of them.

    Timestamps follow the wall clock, so that they exceed those of a name's earlier users. Their low bits are random, so
    that they differ from a concurrent user's.
    """

    def __init__(self) -> None:
        self.pid = os.getpid()
        self.uses_left = 0
        self._last = Identity("", 0)
        self._mutex = threading.RLock()

    def next(self) -> Identity:
        with self._mutex:
            name = self._last.client
            if self.uses_left <= 0:
                name = f"mufakat-{random_id() % (limits.MAX_NODE_CLIENTS // 4)}"
                # Half a window, so that later requests cannot push out one that is still retried.
                self.uses_left = limits.MAX_CLIENT_TIMESTAMPS // 2
            self.uses_left -= 1
            ticks = int((time() - EPOCH) * 1000) * TICKS_PER_MS + random_id() % TICKS_PER_MS
            self._last = Identity(name, max(self._last.timestamp + 1, ticks))
            return self._last
