import asyncio
import functools
import itertools
import json
import queue
import threading
import types

import pytest

import mufakat
from mufakat import Change, MufakatError
from mufakat._routes import LIST_KEYS
from mufakat._store_access import StoreAccess
from support import DEADLINE, eventually


@pytest.fixture
def calls():
    """Its `put` is a handler, and `take` waits for that handler's next call."""
    calls = queue.SimpleQueue()
    return types.SimpleNamespace(put=calls.put, take=functools.partial(calls.get, timeout=DEADLINE))


@pytest.fixture
def after_pages(monkeypatch):
    """Runs each of the given functions after one page of the next listings."""
    call, pending = StoreAccess.call, []

    async def call_and_disturb(self, route, *given, **named):
        reply = await call(self, route, *given, **named)
        if route is LIST_KEYS and pending:
            pending.pop(0)()
        return reply

    monkeypatch.setattr(StoreAccess, "call", call_and_disturb)
    return lambda *functions: pending.extend(functions)


def contents(store):
    return {entry.key: entry.value for entry in store.list()}


def set_text(nodes, name, key, text):
    fields = f"{{ store: '{name}', key: '{key}', value: new RawJson({json.dumps(text)}) }}"
    nodes.ask("javascript", f"cluster.call('stores.set', {fields})")


def test_a_listener_gets_the_entries_and_then_each_transaction(store, calls):
    first = store.transaction().set("f:a", 1).set("other", 1).commit().version
    listener = store.listen(calls.put, prefix="f:")
    assert listener.values == {"f:a": 1}
    store.set("other", 2)
    second = store.transaction().delete("f:a").set("f:b", None).commit().version
    assert calls.take() == [Change("f:a", 1, first, deleted=False)]
    assert calls.take() == [Change("f:a", None, second, deleted=True), Change("f:b", None, second, deleted=False)]
    assert listener.values == {"f:b": None}


def test_the_first_call_of_the_handler_also_reports_an_empty_store(store):
    seen = []
    store.listen(seen.append)
    assert seen == [[]]


def test_an_expired_key_leaves_the_copy(store, calls):
    store.listen(calls.put)
    store.set("a", 1, ttl=0.001)
    assert [[change.deleted for change in calls.take()] for _ in range(3)] == [[], [False], [True]]


def test_the_copy_finds_a_key_as_the_store_does(store):
    store.set(7, "a")
    values = store.listen().values
    assert 7 in values
    assert values[7] == "a"
    assert values.get(8, "missing") == "missing"


def test_a_change_does_not_interrupt_a_loop_over_the_copy(store, fill):
    fill("ab")
    values = store.listen().values
    items = iter(values.items())
    next(items)
    store.transaction().delete("b").set("c", 1).set("d", 1).commit()
    eventually(lambda: len(values) == 3)
    assert list(items) == [("b", 0)]


def test_the_first_copy_has_the_changes_from_between_its_pages(store, other, name, fill, after_pages):
    fill(f"{number:04}" for number in range(1100))
    after_pages(other.store(name).transaction().delete("0000").set("0001", 1).set("1099", 1).commit)
    seen = []
    store.listen(seen.append)
    assert {change.key: change.value for change in seen[0]} == contents(other.store(name))


def test_a_gap_between_two_pages_starts_the_listing_again(store, other, name, fill, after_pages):
    fill(range(1100))
    after_pages(lambda: other.store(name).drop() and fill("a"))
    assert store.listen().values == {"a": 0}


def test_after_a_gap_the_handler_gets_the_net_changes(store, other, name, fill, calls, stack):
    may_go_on, writer = threading.Event(), other.store(name)
    stack.callback(may_go_on.set)
    fill(["f:changed", "f:deleted", "f:kept"])

    def handle(changes):
        calls.put(changes)
        return len(changes) == 1 and may_go_on.wait(DEADLINE)

    listener = store.listen(handle, prefix="f:")
    writer.set("f:pause", 0)
    calls.take(), calls.take()
    writer.transaction().set("f:changed", 1).delete("f:deleted").set("f:brief", 1).commit()
    writer.transaction().set("f:changed", 2).delete("f:brief").commit()
    # The nodes keep 8 MiB of changes.
    for _ in range(15):
        writer.set("large", "x" * 700_000)
    may_go_on.set()
    assert [(change.key, change.value) for change in calls.take()] == [("f:changed", 2), ("f:deleted", None)]
    assert listener.values == {"f:changed": 2, "f:kept": 0, "f:pause": 0}


def test_dropping_the_store_empties_the_copy(store, other, name):
    store.set("a", 1)
    listener = store.listen()
    other.store(name).drop()
    eventually(lambda: listener.values == {})


def test_listen_raises_the_exception_of_the_first_call(store):
    with pytest.raises(ZeroDivisionError):
        store.listen(lambda _: 1 / 0)


def test_a_later_exception_of_the_handler_is_logged_and_stops_nothing(store, caplog):
    listener = store.listen(lambda changes: [1 / change.value for change in changes])
    store.set("a", 0)
    store.set("a", 1)
    eventually(lambda: listener.values == {"a": 1})
    assert "ZeroDivisionError" in caplog.text


@pytest.mark.parametrize("closed", ["listener", "cluster"])
def test_a_closed_listener_keeps_its_last_copy(cluster, store, other, name, closed):
    store.set("a", 1)
    listener = store.listen()
    assert listener.wait_closed(timeout=0) is False
    (listener if closed == "listener" else cluster).close()
    other.store(name).set("a", 2)
    assert listener.wait_closed(DEADLINE) is True
    assert listener.values == {"a": 1}


def test_the_end_of_a_with_block_closes_the_listener(store):
    with store.listen() as listener:
        pass
    assert listener.wait_closed(DEADLINE) is True


def test_a_copy_that_has_stopped_following_raises_instead_of_going_stale(connect, nodes, other, name):
    created = other.request("POST", "/tokens", {"role": "reader", "label": name})
    listener = connect(token=created["token"]).store(name).listen()
    other.request("DELETE", f"/tokens/{created['id']}")
    other.store(name).set("a", 1)
    with pytest.raises(MufakatError, match="unauthorized"):
        listener.wait_closed(DEADLINE)
    with pytest.raises(MufakatError, match=r"unauthorized.*has stopped"):
        listener.values.get("a")


def test_a_listener_stops_with_its_event_loop(nodes, name):
    cluster = mufakat.aio.connect(**nodes.options())
    listener = asyncio.run(cluster.store(name).listen())
    with pytest.raises(MufakatError, match=r"closed.*event loop has ended"):
        len(listener.values)
    asyncio.run(cluster.close())


def test_an_async_handler_is_awaited(run, name):
    async def main(cluster):
        store, seen = cluster.store(name), asyncio.Queue()
        async with store.listen(seen.put) as listener:
            await store.set("a", 1)
            await seen.get(), await seen.get()
            return listener.values["a"]

    assert run(main) == 1


def test_a_value_that_loads_refuses_hides_no_other(connect, other, name, calls):
    other.store(name).transaction().set("bad", "text").set("good", 1).commit()
    values = connect(loads=int).store(name).listen(calls.put).values
    assert [change.key for change in calls.take()] == ["good"]
    assert values["good"] == 1
    with pytest.raises(MufakatError, match="bad_reply: Key 'bad'"):
        values.get("bad")


def test_a_listener_goes_on_once_a_value_that_python_cannot_parse_is_replaced(store, nodes, name, caplog):
    listener = store.listen()
    set_text(nodes, name, "a", "1" * 5000)
    eventually(lambda: "Python cannot parse" in caplog.text)
    store.set("a", 1)
    eventually(lambda: listener.values == {"a": 1})


def test_the_copy_is_whole_and_ends_equal_to_the_store_while_each_node_is_killed(nodes, store, other, name, background):
    writer, stop, totals = other.store(name), threading.Event(), []

    def transfer():
        for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
            writer.transaction().increment(number % 7, -number).increment(number % 5, number).commit()

    listener = store.listen(lambda changes: changes and totals.append(sum(values.values())))
    values, transfers = listener.values, background(transfer)
    try:
        for node in nodes.urls:
            nodes.ask("kill", node)
            eventually(functools.partial(lambda wanted: len(totals) > wanted, len(totals) + 20))
            nodes.ask("heal")
    finally:
        stop.set()
    transfers.result(DEADLINE)
    eventually(lambda: values == contents(writer))
    assert set(totals) == {0}


def test_a_listener_keeps_its_copy_through_an_outage(nodes, connect, other, name, caplog):
    other.store(name).set("a", 1)
    listener = connect(timeout=2).store(name).listen()
    for node in nodes.urls:
        nodes.ask("kill", node)
    eventually(lambda: "waits until the cluster answers" in caplog.text)
    assert listener.values == {"a": 1}
    nodes.ask("heal")
    other.store(name).set("a", 2)
    eventually(lambda: listener.values == {"a": 2})


def test_the_child_of_a_fork_gets_a_current_copy_and_follows_the_store(python):
    program = python("""
        store = mufakat.connect().store(NAME)
        values = store.listen().values
        if os.fork() == 0:
            store.set("a", 1)
            print("at once", values)
            store.set("a", 2)
            while values["a"] != 2:
                time.sleep(0.01)
            print("child", values)
            os._exit(0)
        assert os.wait()[1] == 0
        while values.get("a") != 2:
            time.sleep(0.01)
        print("parent", values)
    """)
    code, output = program.ended()
    assert output.endswith("at once {'a': 1}\nchild {'a': 2}\nparent {'a': 2}\n")
    assert code == 0
