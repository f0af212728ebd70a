"""Cached values that can be invalidated by tag. JavaScript's `cacheNamespace` reads and writes the same entries."""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from enum import Flag
from typing import Any

from . import _limits as limits
from ._cache import Cell, Load, Store, read_ttl
from ._caller import Call
from ._client import Client
from ._errors import MufakatError, bad_request
from ._routes import DELETE_STEP, WRITE, Fields, format_request
from ._stamps import VOID_MARK, Mark, Stamps
from ._values import Duration, Name, integer, text
from ._waiting import BLOCKING

Tags = Name | Iterable[Name]

DAY = 86_400
MAX_OUTDATED = 3
"""After this many loads of others that were outdated on arrival, a call runs its own loader."""
MAX_HINTS = 1_000
"""The keys whose tags a namespace remembers, so that it can read their stamps together with the entry."""
MAX_HINT_CHARACTERS = 1_000


class CacheNamespace:
    """With `fail_open`, an outage makes reads miss and loaders run. An invalidation never fails open."""

    def __init__(self, client: Client, name: str, fail_open: bool) -> None:
        name = text("The namespace's name", name)
        integer("The length of the namespace's name", len(name.encode()), 1, limits.MAX_CACHE_NAMESPACE_BYTES)
        # Otherwise a key of one namespace could spell a key of another.
        if "~" in name:
            raise bad_request('A namespace\'s name must not contain "~".')
        self._client = client
        self._serializer = client.serializer
        self._store = Store(client, fail_open)
        self._stamps = Stamps(self._store, name)
        self._changes = Stamps(Store(client, fail_open=False), name)
        self._hints: dict[str, list[str]] = {}

    async def get(self, key: Name, default: Any = None) -> Any:
        try:
            cell, is_current = await self._read(self._key(key), [])
            return self._serializer.to_value(cell.data["value"]) if cell and is_current else default
        except MufakatError as error:
            self._store.survive(error)
            return default

    async def set(self, key: Name, value: Any, *, tags: Tags = (), ttl: Duration = DAY) -> bool:
        """Returns whether the entry counts. The value counts as read now, so prefer `get_or_load` for a query."""
        seconds = read_ttl(ttl)
        fields, names = {"key": self._key(key), "ttl": seconds}, _read_tags(tags)
        data = self._serializer.to_data(value)
        try:
            standing = await self._stamps.stamp(names, seconds)
            # The latest stamp can stand for the present, because the next invalidation of any of the tags is later.
            mark = Mark(standing.generation or VOID_MARK.generation, max(["0", *filter(None, standing.times)]))
            await self._store.call(WRITE, {**fields, "data": _new_entry(mark, names, data)})
        except MufakatError as error:
            self._store.survive(error)
            # This raises the error of a bad value, which the outage must not hide.
            format_request(WRITE, {**fields, "data": data}, self._serializer)
            return False
        return standing.admits(mark)

    async def get_or_load[T](
        self,
        key: Name,
        loader: Callable[[], Awaitable[T]],
        *,
        tags: Tags = (),
        more_tags: Callable[[T], Tags] | None = None,
        ttl: Duration = DAY,
        wait: Duration | None = 60,
    ) -> T:
        """On a miss, one caller in the cluster runs its loader. `more_tags` derives further tags from its value."""
        cache_key = self._key(key)
        load = _TaggedLoad(
            self._store, self._stamps, loader, tags=_read_tags(tags), more_tags=more_tags, ttl=read_ttl(ttl), wait=wait
        )
        # A call's own tags can make an entry outdated, so only calls with the same tags share a result.
        entry = await self._store.share(
            (cache_key, frozenset(load.tags)), load, lambda: self._find_or_load(cache_key, load)
        )
        value: T = self._serializer.to_value(entry["value"])
        return value

    async def delete(self, key: Name) -> bool:
        """Returns whether there was an entry. The value of a loader that is already running will not be stored."""
        return bool((await self._client.call(Call(DELETE_STEP, {"key": self._key(key)})))["status"] == "deleted")

    async def invalidate(self, tags: Tags) -> None:
        """Once it has returned, no later read gets a value with one of the tags whose load began before the call."""
        await self._changes.invalidate(_read_tags(tags))

    async def clear(self) -> None:
        """Invalidates all entries, with the promise of `invalidate`."""
        await self._client.call(Call(DELETE_STEP, {"key": self._stamps.generation}))

    def _key(self, key: Name) -> str:
        return self._stamps.key("key", text("The key", key))

    async def _read(self, key: str, more: list[str]) -> tuple[Cell | None, bool]:
        """Returns the key's value, and whether it is an entry that counts. A hit with known tags takes one request."""
        known = dict.fromkeys([*self._hints.get(key, ()), *more])
        cell, standing = await self._stamps.read_with(key, known)
        if (entry := _to_entry(cell)) is None:
            return cell, False
        tags = entry["tags"]
        if all(tag in known for tag in tags) and standing.admits(Mark(entry["generation"], entry["since"])):
            return cell, True
        self._hints.pop(key, None)
        if not set(tags) <= set(more) and len(str(tags)) <= MAX_HINT_CHARACTERS:
            if len(self._hints) >= MAX_HINTS:
                self._hints.clear()
            self._hints[key] = tags
        return cell, await self._is_current(entry, more)

    async def _is_current(self, entry: Fields, more: list[str]) -> bool:
        """The call's own tags count too, because the entry may come from an older version of the application."""
        standing = await self._stamps.read(dict.fromkeys([*entry["tags"], *more]))
        return standing.admits(Mark(entry["generation"], entry["since"]))

    async def _find_or_load(self, key: str, load: _TaggedLoad) -> Any:
        waited_for: Cell | None = None
        # A load that began after this mark is new enough for this call, whatever its stamps say.
        asked = VOID_MARK
        for attempt in range(MAX_OUTDATED + 1):
            try:
                cell, is_current = (waited_for, False) if waited_for else await self._read(key, load.tags)
                if entry := _to_entry(cell):
                    is_new = asked != VOID_MARK and entry["generation"] == asked.generation
                    if is_current or (is_new and entry["since"] >= asked.since):
                        return entry
                    if waited_for and await self._is_current(entry, load.tags):
                        return entry
                    load.expected = entry["tags"]
                if attempt == MAX_OUTDATED:
                    break
                if waited_for and asked == VOID_MARK:
                    asked = await self._stamps.mark([])
                if cell:
                    # The condition keeps this delete from voiding the fill of a caller that was faster.
                    await self._store.call(DELETE_STEP, {"key": key, "if_version": cell.version})
            except MufakatError as error:
                if error.code != "version_mismatch":
                    self._store.survive(error)
                    break
            waited_for = await self._store.fill(key, load, load.ttl)
            if waited_for.version is None:
                return waited_for.data
        return await load.run()


class _TaggedLoad(Load):
    def __init__(
        self,
        store: Store,
        stamps: Stamps,
        loader: Callable[[], object],
        *,
        tags: list[str],
        more_tags: Callable[[Any], Tags] | None,
        ttl: float | None,
        wait: Duration | None,
    ) -> None:
        super().__init__(store.client, loader, wait)
        if more_tags is not None:
            BLOCKING.check_function("more_tags", more_tags)
        self.tags = tags
        self.ttl = ttl
        self.expected: list[str] = []
        """The tags of an outdated entry. Its successor probably has them too, so they are stamped in advance."""
        self._store = store
        self._stamps = stamps
        self._more_tags = more_tags
        self._mark = VOID_MARK
        self._learned: list[str] = []

    async def prepare(self) -> None:
        try:
            self._mark = await self._stamps.mark(dict.fromkeys([*self.tags, *self.expected]), self.ttl)
        except MufakatError as error:
            self._store.survive(error)

    async def run(self) -> Fields:
        data = await super().run()
        self._learned = _read_tags(self._more_tags(self._serializer.to_value(data))) if self._more_tags else []
        return _new_entry(self._mark, _read_tags([*self.tags, *self._learned]), data)

    async def finish(self) -> bool:
        if self._mark != VOID_MARK and (unstamped := set(self._learned) - {*self.tags, *self.expected}):
            await self._stamps.stamp(unstamped, self.ttl)
        return self._mark != VOID_MARK


def _with_members(tag: object) -> list[object]:
    """A flag stands for its own value and for each of its members."""
    if not isinstance(tag, Flag):
        return [tag]
    return [tag, *(member for member in type(tag) if member.value.bit_count() == 1 and member in tag)]


def _read_tags(tags: object) -> list[str]:
    given = tags if isinstance(tags, Iterable) and not isinstance(tags, str | bytes | Mapping | Flag) else [tags]
    names = list(dict.fromkeys(text("A tag", each) for tag in given for each in _with_members(tag)))
    integer("The number of tags", len(names), 0, limits.MAX_CACHE_TAGS)
    if "" in names:
        raise bad_request("A tag must not be empty.")
    return names


def _new_entry(mark: Mark, tags: list[str], value: Any) -> Fields:
    """JavaScript's near cache is fastest with the members in this order."""
    return {"generation": mark.generation, "since": mark.since, "tags": tags, "value": value}


def _to_entry(cell: Cell | None) -> Fields | None:
    """Returns None also if something other than a namespace has written the key."""
    is_entry = cell and isinstance(cell.data, dict) and cell.data.keys() >= {"generation", "since", "tags", "value"}
    return cell.data if cell and is_entry else None
