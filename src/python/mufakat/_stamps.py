"""Orders the loads and invalidations of a namespace (rule C10), as docs/reference/own-client.md describes."""

import hashlib
from collections.abc import Iterable
from typing import Any, NamedTuple

from . import _limits as limits
from ._cache import MISSES, Cell, Store, to_cell
from ._errors import MufakatError
from ._routes import BATCH, WRITE_STEP, Fields
from ._values import random_id

PENDING_TTL = 10
"""After this many seconds, the half-written stamp of a client that has died counts as missing."""
WEEK = 7 * 86_400
"""A stamp is renewed if it has less time left than a new entry, or than this. It then gets this much in addition."""
CLOCK_TTL = 14 * 86_400
"""A read tells what is left of this TTL, and so the age of the last tick. All clients must use the same, or none."""
MAX_ROUNDS = 5
"""Only the loss of a stamp makes an invalidation start again."""


class Mark(NamedTuple):
    """A moment in a namespace, before a load began."""

    generation: str
    since: str


VOID_MARK = Mark("none", "0")
"""No entry counts with it."""


class Standing(NamedTuple):
    """The generation and the times of some tags, as one call has read them. A missing or half-written one is None."""

    generation: str | None
    times: list[str | None]

    def admits(self, mark: Mark) -> bool:
        return mark.generation == self.generation and all(at is not None and at <= mark.since for at in self.times)


class Stamps:
    def __init__(self, store: Store, name: str) -> None:
        self._store = store
        self._prefix = f"{name}:~"
        self._clock = f"{name}:~clock"
        self.generation = f"{name}:~generation"

    def key(self, kind: str, name: str) -> str:
        key = f"{self._prefix}{kind}:{name}"
        if len(key.encode()) <= limits.MAX_NAME_BYTES:
            return key
        return f"{self._prefix}{kind}-sha256:{hashlib.sha256(name.encode()).hexdigest()}"

    async def read(self, tags: Iterable[str]) -> Standing:
        return _to_standing(await self._read([self.generation, *(self.key("tag", tag) for tag in tags)]))

    async def read_with(self, key: str, tags: Iterable[str]) -> tuple[Cell | None, Standing]:
        """Reads an entry in the same request. The stamps may be older than the entry, so they cannot prove it invalid.

        They do prove it valid, because they show every invalidation that had returned before this call (rule C10).
        """
        cell, *rest = await self._read([key, self.generation, *(self.key("tag", tag) for tag in tags)])
        return cell, _to_standing(rest)

    async def mark(self, tags: Iterable[str], entry_ttl: float | None = None) -> Mark:
        """Stamps the tags before it reads the clock. Otherwise a new stamp could be later than the mark."""
        generation = (await self.stamp(tags, entry_ttl)).generation
        return VOID_MARK if generation is None else Mark(generation, await self._now())

    async def stamp(self, tags: Iterable[str], entry_ttl: float | None) -> Standing:
        """Creates the generation and the stamps that are missing, and renews the stamps that would expire too soon."""
        least_ttl = max(WEEK, entry_ttl or 0)
        keys = [self.generation, *(self.key("tag", tag) for tag in tags)]
        known = dict(zip(keys, await self._read(keys), strict=True))

        async def write(steps: list[Fields]) -> None:
            known.update(zip((step["key"] for step in steps), await self._write(steps), strict=True))

        await write([self._first_write(key) for key, cell in known.items() if cell is None])
        claims = {key: cell for key, cell in known.items() if cell and _stamp(cell).get("state") == "claimed"}
        if claims:
            # An invalidation overwrites the claim, so a time from before that invalidation cannot be stored after it.
            stamp = {"state": "stamped", "at": await self._now()}
            await write([_to_write(key, stamp, cell.version, least_ttl) for key, cell in claims.items()])
        due = {key: cell for key, cell in known.items() if cell and _expires_within(cell, least_ttl)}
        await write([_to_write(key, cell.data, cell.version, least_ttl) for key, cell in due.items()])
        return _to_standing(list(known.values()))

    async def invalidate(self, tags: Iterable[str]) -> None:
        """Blocks the tags before it advances the clock.

        Otherwise a load could begin after the tick, read an old entry with the same tag, and store the result as new.
        """
        keys = [self.key("tag", tag) for tag in tags]
        for _ in range(MAX_ROUNDS):
            if not keys:
                break
            blocks = await self._write([_to_write(key, {"state": "invalidating"}, None) for key in keys])
            stamp = {"state": "invalidated", "at": await self._tick()}
            versions = [block.version if block else "none" for block in blocks]
            ends = await self._write([_to_write(key, stamp, own) for key, own in zip(keys, versions, strict=True)])
            # If a later invalidation has taken the key over, it covers this one too.
            states = [_stamp(end).get("state") for end in ends]
            keys = [
                key for key, state in zip(keys, states, strict=True) if state not in ("invalidating", "invalidated")
            ]
        if keys:
            message = "The cache kept losing a tag while it was invalidated."
            raise MufakatError("outcome_unknown", message, outcome="unknown", retryable=True)

    async def _now(self) -> str:
        cell = await self._store.read(self._clock)
        if cell is None:
            step = {"op": "set", "key": self._clock, "data": 0, "ttl": CLOCK_TTL, "if_version": "none"}
            [cell] = await self._write([step])
        return cell.version if cell and cell.version else await self._tick()

    async def _tick(self) -> str:
        return str((await self._store.call(WRITE_STEP, {"key": self._clock, "data": 0, "ttl": CLOCK_TTL}))["version"])

    def _first_write(self, key: str) -> Fields:
        if key != self.generation:
            return _to_write(key, {"state": "claimed"}, "none")
        return {"op": "set", "key": key, "data": random_id(), "if_version": "none"}

    async def _read(self, keys: list[str]) -> list[Cell | None]:
        return await self._run([{"op": "get", "key": key} for key in keys])

    async def _write(self, steps: list[Fields]) -> list[Cell | None]:
        """Returns what each key now holds: the written value, or the value that a condition did not expect."""
        cells = await self._run(steps)
        found = iter(await self._read([step["key"] for step, cell in zip(steps, cells, strict=True) if cell is None]))
        return [cell or next(found) for cell in cells]

    async def _run(self, steps: list[Fields]) -> list[Cell | None]:
        cells = []
        for start in range(0, len(steps), limits.MAX_CACHE_OPERATIONS):
            part = steps[start : start + limits.MAX_CACHE_OPERATIONS]
            results = (await self._store.call(BATCH, {"operations": part}))["results"]
            cells += [await self._finish(step, result) for step, result in zip(part, results, strict=True)]
        return cells

    async def _finish(self, step: Fields, result: Fields) -> Cell | None:
        """A step that has failed in its batch is sent again alone, which gives it the client's retries and errors."""
        if result["status"] == "failed":
            if result["error"]["code"] in (*MISSES, "version_mismatch"):
                return None
            if step["op"] == "get":
                return await self._store.read(step["key"])
            try:
                result = await self._store.call(WRITE_STEP, {**step, "op": None})
            except MufakatError as error:
                if error.code != "version_mismatch":
                    raise
                return None
        return to_cell(result) if step["op"] == "get" else Cell(step["data"], result["version"])


def _stamp(cell: Cell | None) -> dict[str, Any]:
    return cell.data if cell and isinstance(cell.data, dict) else {}


def _expires_within(cell: Cell, ttl: float) -> bool:
    return "at" in _stamp(cell) and cell.expires_in_ms is not None and cell.expires_in_ms < ttl * 1000


def _to_write(key: str, stamp: Fields, version: str | None, least_ttl: float = WEEK) -> Fields:
    ttl = min(least_ttl + WEEK, limits.MAX_CACHE_TTL_MS / 1000) if "at" in stamp else PENDING_TTL
    step = {"op": "set", "key": key, "data": stamp, "ttl": ttl}
    return step if version is None else {**step, "if_version": version}


def _to_standing(cells: list[Cell | None]) -> Standing:
    generation, *stamps = cells
    # The version differs if a retry writes the same number again. The number differs in a cluster that was recreated.
    name = f"{generation.version}-{generation.data}" if generation else None
    return Standing(name, [_stamp(cell).get("at") for cell in stamps])
