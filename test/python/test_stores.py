import asyncio
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from decimal import Decimal
from uuid import uuid4

import pytest

import mufakat
from mufakat import UNCHANGED, Entry, MufakatError, OutOfRangeError, VersionMismatchError
from mufakat._routes import READ_KEYS
from support import DEADLINE, cancel, eventually


def keys(listing):
    found = []
    try:
        while True:
            found.append(next(listing).key)
    except StopIteration, StopAsyncIteration:
        return found


@pytest.mark.parametrize("value", [None, False, 0, "", {"a": [1.5, None, "é😀"]}, 10**30])
def test_a_value_is_read_as_it_was_set(store, value):
    version = store.set("a", value)
    assert store.get("a", "missing") == value
    assert store.read("a") == Entry("a", value, version, expires_in=None)


def test_a_missing_key_gives_the_default(store):
    assert store.get("a") is None
    assert store.get("a", default=7) == 7
    assert store.read("a") is None


@pytest.mark.parametrize("key", [7, uuid4(), "a/../b?c=%2F+ #{}", "é😀", "x" * 512], ids=range(5))
def test_every_call_names_a_key_by_its_text(store, key):
    store.set(key, 1)
    assert store.increment(key) == 2
    assert store.get(str(key)) == 2
    assert keys(store.list(prefix=str(key))) == [str(key)]
    assert store.delete(key) is True
    assert store.delete(key) is False


def test_read_many_keeps_the_order_and_marks_missing_keys(store):
    version = store.set("b", None)
    assert store.read_many(key for key in "ab") == [None, Entry("b", None, version, None)]
    assert store.read_many([]) == []


def test_a_conditional_write_needs_the_present_version(store):
    first = store.set("a", 1, if_version="none")
    second = store.set("a", 2, if_version=first)
    with pytest.raises(VersionMismatchError) as refusal:
        store.set("a", 3, if_version=first)
    assert refusal.value.details == {"index": 0, "key": "a", "version": second}
    with pytest.raises(VersionMismatchError):
        store.delete("a", if_version=first)
    assert store.delete("a", if_version=second) is True


def test_a_key_expires(store):
    store.set("a", 1, ttl=timedelta(milliseconds=1))
    eventually(lambda: store.read("a") is None)


def test_set_replaces_the_ttl(store):
    store.set("a", 1, ttl=600)
    assert 0 < store.read("a").expires_in <= 600
    store.set("a", 1)
    assert store.read("a").expires_in is None


def test_an_increment_stays_within_its_bounds(store):
    assert store.increment("a", 2, max=2, ttl=600) == 2
    with pytest.raises(OutOfRangeError) as refusal:
        store.increment("a", -3, min=0)
    assert refusal.value.details["value"] == 2
    assert store.read("a").expires_in <= 600


def test_a_lost_reply_repeats_no_write(relayed, relay, name):
    store = relayed.store(name)
    relay.is_cutting = True
    store.set("a", 1, if_version="none")
    relay.is_cutting = True
    assert store.increment("a") == 2
    relay.is_cutting = True
    assert store.transaction().increment("a").commit().results == [3]
    relay.is_cutting = True
    assert store.delete("a") is True


def test_a_refusal_is_definite_even_after_a_lost_reply(relayed, relay, name):
    relay.is_cutting = True
    with pytest.raises(VersionMismatchError) as refusal:
        relayed.store(name).set("a", 1, if_version="1")
    assert refusal.value.outcome == "definite"


def test_update_begins_with_a_copy_of_the_default(store):
    default = []
    assert store.update("a", lambda items: items.append(1) or items, default=default) == [1]
    assert store.update("a", lambda items: [*items, 2], default=default) == [1, 2]
    assert default == []


def test_update_tells_a_stored_none_from_a_missing_key(store):
    store.set("a", None)
    assert store.update("a", lambda value: [value], default="missing") == [None]


def test_unchanged_writes_nothing(store):
    version = store.set("a", 1)
    assert store.update("a", lambda _: UNCHANGED) == 1
    assert store.update("b", lambda _: UNCHANGED) is None
    assert store.read_many(["a", "b"]) == [Entry("a", 1, version, None), None]


def test_a_function_that_forgets_to_return_erases_nothing(store):
    store.set("a", {"n": 1})
    with pytest.raises(MufakatError, match=r"bad_request.*'a' has returned None"):
        store.update("a", lambda value: value.update(n=2))
    assert store.get("a") == {"n": 1}


def test_the_exception_of_a_function_reaches_its_caller_and_frees_the_key(store):
    with pytest.raises(ZeroDivisionError):
        store.update("a", lambda _: 1 / 0)
    assert store.update("a", lambda _: 1) == 1


def test_update_keeps_the_ttl_unless_it_has_one(store):
    store.set("a", 1, ttl=600)
    store.update("a", lambda number: number + 1)
    assert store.read("a").expires_in <= 600
    store.update("a", lambda number: number + 1, ttl=timedelta(days=1))
    assert store.read("a").expires_in > 600


def test_update_runs_its_function_again_after_a_conflict(store, other, name):
    seen = []

    def double(number):
        if not seen:
            other.store(name).set("a", 5)
        seen.append(number)
        return 2 * number

    assert store.update("a", double, default=1) == 10
    assert seen == [1, 5]


def test_update_gives_up_if_conflicts_last_for_the_timeout(connect, other, name):
    with pytest.raises(VersionMismatchError):
        connect(timeout=2).store(name).update("a", lambda _: other.store(name).increment("a"))


def test_concurrent_updates_of_one_process_never_conflict(cluster, name):
    seen = []

    def add_one(_):
        cluster.store(name).update("a", lambda number: seen.append(number) or number + 1, default=0)

    with ThreadPoolExecutor(30) as pool:
        list(pool.map(add_one, range(30)))
    assert seen == list(range(30))


def test_updates_of_several_clients_lose_nothing(connect, name):
    stores = [connect().store(name) for _ in range(3)]
    with ThreadPoolExecutor(12) as pool:
        results = pool.map(lambda store: store.update("a", lambda number: number + 1, default=0), stores * 12)
    assert sorted(results) == list(range(1, 37))


def test_an_update_does_not_wait_indefinitely_for_an_earlier_one(nodes, name, background):
    has_begun, may_end = threading.Event(), threading.Event()
    with mufakat.connect(**nodes.options(timeout=2)) as cluster:
        first = background(cluster.store(name).update, "a", lambda _: has_begun.set() or may_end.wait(DEADLINE))
        has_begun.wait(DEADLINE)
        with pytest.raises(MufakatError, match="An earlier update of key 'a'"):
            cluster.store(name).update("a", pytest.fail)
        may_end.set()
        assert first.result(DEADLINE) is True


def test_a_cancelled_update_passes_its_turn_on(run, name):
    async def main(cluster):
        store, has_begun = cluster.store(name), asyncio.Event()

        async def hang(_):
            has_begun.set()
            await asyncio.Event().wait()

        first = asyncio.ensure_future(store.update("a", hang))
        await has_begun.wait()
        second = asyncio.ensure_future(store.update("a", lambda _: 2))
        await cancel(first)
        return await second

    assert run(main) == 2


def test_a_forgotten_await_does_not_turn_a_flag_on(run, name):
    async def main(cluster):
        with pytest.raises(MufakatError, match="Put `await` before it"):
            bool(cluster.store(name).get("flag"))

    run(main)


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, ["a", "b1", "b2", "b3", "\uffff", "😀"]),
        ({"prefix": "b", "after": "b1"}, ["b2", "b3"]),
        ({"prefix": "b", "before": "b3", "reverse": True}, ["b2", "b1"]),
        ({"limit": 2}, ["a", "b1"]),
        ({"limit": 0}, []),
    ],
)
def test_a_listing_takes_its_options(store, fill, options, expected):
    fill(["b3", "😀", "a", "b1", "\uffff", "b2"])
    assert keys(store.list(**options)) == expected


def test_a_listing_continues_over_pages_in_both_directions(other, name, fill):
    names = [f"{number:04}" for number in range(1100)]
    fill(names)
    assert keys(other.store(name).list()) == names
    assert keys(other.store(name).list(reverse=True, limit=1050)) == names[::-1][:1050]


def test_only_an_operator_drops_a_store(store, other, name):
    store.set("a", 1)
    with pytest.raises(MufakatError, match="forbidden"):
        store.drop()
    assert other.store(name).drop() == 1
    assert store.stats().keys == 0


def test_values_pass_through_dumps_and_loads(connect, name):
    store, price = connect(dumps=str, loads=Decimal).store(name), Decimal("12345678901234567890.10")
    store.set("a", price)
    store.transaction().set("b", price).commit()
    assert store.update("b", lambda value: value + 1) == price + 1
    assert next(store.list()).value == price
    assert store.listen().values == {"a": price, "b": price + 1}


def test_javascript_reads_the_same_value(store, nodes, name):
    store.set("a", {"n": [1, None]})
    read = f"cluster.call('stores.get', {{ store: '{name}', key: 'a' }}).then(({{ value }}) => value.text)"
    assert json.loads(nodes.ask("javascript", read)) == {"n": [1, None]}


CYCLE = []
CYCLE.append(CYCLE)


@pytest.mark.parametrize(
    "value",
    [float("nan"), [float("inf")], 10**5000, {1, 2}, b"a", UNCHANGED, CYCLE, {"a": [{7: 1}]}, {None: 1}],
    ids=["nan", "inf", "long", "set", "bytes", "unchanged", "cycle", "int key", "None key"],
)
def test_a_value_that_json_would_not_keep_is_refused_with_its_key(store, value):
    with pytest.raises(MufakatError, match=r"bad_request: Key 'a' of store .*JSON"):
        store.set("a", value)
    assert store.read("a") is None


def test_a_large_value_is_refused_with_its_key(store):
    with pytest.raises(MufakatError, match=r'too_large.*"a"'):
        store.set("a", "x" * 800_000)


@pytest.mark.parametrize(
    ("call", "named"),
    [
        (lambda store: store.get(None), "key"),
        (lambda store: store.get(""), "key"),
        (lambda store: store.set("..", 1), "key"),
        (lambda store: store.set(1.5, 1), "key"),
        (lambda store: store.delete("é" * 257), "key"),
        (lambda store: store.read_many("ab"), "keys"),
        (lambda store: store.read_many(range(1001)), "keys"),
        (lambda store: store.set("a", 1, ttl=0), "ttl"),
        (lambda store: store.set("a", 1, if_version=None), "if_version"),
        (lambda store: store.set("a", 1, if_version=""), "if_version"),
        (lambda store: store.delete("a", if_version=1), "if_version"),
        (lambda store: store.increment("a", 0.5), "by"),
        (lambda store: store.increment("a", 2**53), "by"),
        (lambda store: store.increment("a", min=2, max=1), "max"),
        (lambda store: store.update("a", 1), "function"),
        (lambda store: next(store.list(limit=-1)), "limit"),
        (lambda store: store.listen("a"), "handler"),
        (lambda store: store.listen(prefix="x" * 513), "prefix"),
        (lambda store: store.transaction(dedupe_window=60), "dedupe_id"),
    ],
)
def test_a_wrong_argument_is_refused_by_its_name(store, call, named):
    with pytest.raises(MufakatError, match=f"bad_request.*{named}"):
        call(store)


def test_a_node_without_stores_does_not_look_like_a_missing_key(store, monkeypatch):
    monkeypatch.setattr("mufakat._routes.READ_KEYS", READ_KEYS._replace(path="/unknown/{}/read"))
    with pytest.raises(MufakatError, match=r"^feature_level.*0\.8\.0 or later"):
        store.get("a")
