import asyncio
import functools
import json
import threading
import time
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest

from mufakat import Gap, MufakatError, TopicSettings
from mufakat._caller import Caller
from mufakat._nodes import Nodes
from mufakat._routes import READ_TOPIC
from mufakat._settings import Settings
from mufakat._shards import shard_of
from support import DEADLINE, cancel, eventually, stats


@pytest.fixture
def topic(cluster, name):
    return cluster.topic(name)


@pytest.fixture
def dropped(other, name):
    """The position of an event that the topic has dropped, together with the next one. It keeps the event "kept"."""
    topic = other.topic(name)
    topic.configure(max_bytes=65536)
    first = topic.publish("read")
    topic.publish("missed" * 20_000)
    topic.publish("kept")
    return first


def take(listener, count):
    return [next(listener).data for _ in range(count)]


def drain(listener, seen):
    """Runs a loop over a listener of either client."""
    try:
        while True:
            seen.append(next(listener).data)
    except StopIteration, StopAsyncIteration:
        return seen


def test_a_listener_gets_the_events_after_its_start(topic):
    topic.publish("before")
    listener = topic.listen()
    position = topic.publish({"order": 7}, key="paid")
    event = next(listener)
    assert event.data == {"order": 7}
    assert event.key == "paid"
    assert event.position == position
    assert abs(event.published_at - datetime.now(UTC)) < timedelta(hours=1)


def test_none_is_an_event_like_any_other(topic):
    topic.publish(None)
    topic.publish_batch([{"data": None, "key": None}])
    assert take(topic.listen(after="start"), 2) == [None, None]


def test_a_batch_returns_the_positions_of_its_events(topic):
    positions = topic.publish_batch({"data": number} for number in range(3))
    listener = topic.listen(after="start")
    assert [next(listener).position for _ in positions] == positions
    assert topic.publish_batch([]) == []


@pytest.mark.parametrize(("keys", "expected"), [("paid", [0, 4]), (["refund.*", 7], [1, 3])])
def test_a_listener_gets_only_its_keys(topic, keys, expected):
    listener = topic.listen(keys=keys)
    topic.publish_batch({"data": at, "key": key} for at, key in enumerate(["paid", "refund.a", None, 7, "paid"]))
    assert take(listener, 2) == expected


@pytest.mark.parametrize("convert", [int, str])
@pytest.mark.parametrize("taken", [0, 2])
def test_a_position_continues_inside_a_page(topic, convert, taken):
    topic.publish_batch({"data": number} for number in range(4))
    with topic.listen(after="start") as first:
        take(first, taken)
    second = topic.listen(after=convert(first.position), on_gap=pytest.fail)
    assert next(second).data == taken


def test_a_gap_is_reported_before_the_events_behind_it(topic, dropped):
    seen = []
    listener = topic.listen(after=dropped, on_gap=seen.append)
    seen.append(next(listener).data)
    topic.publish("later")
    seen.append(next(listener).data)
    assert seen == [Gap(dropped), "kept", "later"]


def test_the_position_stays_before_an_event_whose_handling_has_failed(topic):
    positions = topic.publish_batch([{"data": 1}, {"data": 0}, {"data": 2}])
    with pytest.raises(ZeroDivisionError), topic.listen(after="start") as listener:
        [1 / next(listener).data for _ in positions]
    assert listener.position == positions[0]


def test_without_on_gap_a_listener_that_falls_behind_the_retention_stops_at_the_gap(topic):
    topic.configure(retention=1)
    listener = topic.listen()
    topic.publish("missed")
    eventually(lambda: topic.stats().events == 0)
    topic.configure(retention=600)
    topic.publish("kept")
    for _ in range(2):
        with pytest.raises(MufakatError, match=r"^gap"):
            next(listener)


def test_a_gap_stays_until_its_callback_has_succeeded(topic, dropped):
    listener = topic.listen(after=dropped, on_gap=lambda _: 1 / 0)
    for _ in range(2):
        with pytest.raises(ZeroDivisionError):
            next(listener)
    assert listener.position == dropped


@pytest.mark.parametrize("closed", ["listener", "cluster"])
def test_another_thread_ends_a_waiting_loop(cluster, topic, background, closed):
    listener, seen = topic.listen(), []
    loop = background(drain, listener, seen)
    topic.publish(1)
    eventually(lambda: seen)
    (listener if closed == "listener" else cluster).close()
    assert loop.result(DEADLINE) == [1]


def test_a_closed_listener_keeps_its_position_before_the_events_that_it_has_fetched(topic):
    positions = topic.publish_batch([{"data": 1}, {"data": 2}])
    with topic.listen(after="start") as listener:
        next(listener)
    assert drain(listener, []) == []
    assert listener.position == positions[0]


def test_a_second_loop_is_refused_while_the_first_waits(run, name):
    async def main(cluster):
        listener = await cluster.topic(name).listen()
        waiting = asyncio.ensure_future(anext(listener))
        await asyncio.sleep(0)
        with pytest.raises(MufakatError, match="one loop at a time"):
            await anext(listener)
        await cancel(waiting)

    run(main)


def test_a_cancelled_wait_loses_no_event(run, name):
    async def main(cluster):
        async with cluster.topic(name).listen() as listener:
            waiting = asyncio.ensure_future(anext(listener))
            await asyncio.sleep(0)
            await cancel(waiting)
            await cluster.topic(name).publish(1)
            return await anext(listener)

    assert run(main).data == 1


def test_async_for_awaits_on_gap(run, name, dropped):
    seen = []

    async def on_gap(gap):
        await asyncio.sleep(0)
        seen.append(gap)

    async def main(cluster):
        async for event in cluster.topic(name).listen(after=dropped, on_gap=on_gap):
            seen.append(event.data)
            await cluster.close()

    run(main)
    assert seen == [Gap(dropped), "kept"]


def test_a_listener_gets_each_event_once_while_each_node_is_killed(nodes, topic, other, name, background):
    seen, published, stop = [], [], threading.Event()

    def publish():
        while not stop.is_set():
            other.topic(name).publish(len(published))
            published.append(len(published))

    listener = topic.listen(on_gap=seen.append)
    loop, publisher = background(drain, listener, seen), background(publish)
    try:
        for node in nodes.urls:
            nodes.ask("kill", node)
            eventually(functools.partial(lambda wanted: len(seen) > wanted, len(published) + 20))
            nodes.ask("heal")
    finally:
        stop.set()
    publisher.result(DEADLINE)
    eventually(lambda: len(seen) >= len(published))
    listener.close()
    assert loop.result(DEADLINE) == published


def test_a_listener_outlasts_an_outage(nodes, connect, other, name, background, caplog):
    listener = connect(timeout=2).topic(name).listen(on_gap=pytest.fail)
    waiting = background(next, listener)
    for node in nodes.urls:
        nodes.ask("kill", node)
    eventually(lambda: "waits until the cluster answers" in caplog.text)
    nodes.ask("heal")
    other.topic(name).publish(1)
    assert waiting.result(DEADLINE).data == 1


def test_a_lost_reply_repeats_no_event(relayed, relay, name):
    topic = relayed.topic(name)
    listener = topic.listen()
    relay.is_cutting = True
    topic.publish(1)
    topic.publish(2)
    relay.is_cutting = True
    assert take(listener, 2) == [1, 2]


def test_the_child_of_a_fork_continues_its_own_copy_of_a_listener(python):
    program = python("""
        topic = mufakat.connect().topic(NAME)
        listener = topic.listen()
        if os.fork() == 0:
            topic.publish("a")
            print("child", next(listener).data)
            os._exit(0)
        os.wait()
        topic.publish("b")
        print("parent", next(listener).data, next(listener).data)
    """)
    assert "child a\nparent a b\n" in program.ended()[1]


def test_events_pass_through_dumps_and_loads(connect, name):
    topic, price = connect(dumps=str, loads=Decimal).topic(name), Decimal("12345678901234567890.10")
    topic.publish(price)
    topic.publish_batch([{"data": price}])
    assert take(topic.listen(after="start"), 2) == [price, price]


@pytest.mark.parametrize("text", ['"refused by loads"', "1" * 5000], ids=["loads", "json"])
def test_an_unreadable_event_raises_once_and_hides_no_other(nodes, connect, name, text):
    events = f"['1', {json.dumps(text)}, '2'].map((text) => ({{ data: new RawJson(text) }}))"
    nodes.ask("javascript", f"cluster.topic('{name}').publishBatch({events})")
    listener = connect(loads=int).topic(name).listen(after="start")
    first = next(listener)
    with pytest.raises(MufakatError, match=r"bad_reply.*unreadable event"):
        next(listener)
    assert listener.position == first.position
    assert next(listener).data == 2


def test_a_subscribed_queue_gets_the_matching_events(topic, other, name):
    topic.subscribe(name, keys="paid")
    topic.publish_batch([{"data": 1}, {"data": 2, "key": "paid"}])
    assert other.request("GET", f"/queue/{name}", {"wait": DEADLINE})["data"] == 2
    assert topic.stats().subscriptions[0].keys == ["paid"]


def test_unsubscribe_tells_whether_the_queue_was_subscribed(topic, name):
    assert topic.unsubscribe(name) is False
    topic.subscribe(name)
    assert topic.unsubscribe(name) is True


def test_only_an_operator_drops_a_backlog(topic, other, name):
    other.request("PUT", f"/queue/{name}/settings", {"max_messages": 1})
    topic.subscribe(name)
    topic.publish_batch({"data": number} for number in range(3))
    eventually(lambda: topic.stats().subscriptions[0].backlog.events == 2)
    with pytest.raises(MufakatError, match="forbidden"):
        topic.unsubscribe(name, drop_backlog=True)
    other.topic(name).unsubscribe(name, drop_backlog=True)
    eventually(lambda: topic.stats().subscriptions == [])
    assert stats(other, name)["published"] == 1


def test_configure_changes_only_the_given_settings(topic):
    topic.configure(retention=timedelta(hours=1))
    assert topic.configure(max_bytes=100_000) == TopicSettings(3600, 100_000, 300)
    assert topic.configure(dedupe_window=60) == TopicSettings(3600, 100_000, 60)
    assert topic.stats().retention == 3600


def test_a_dedupe_id_adds_no_second_event(topic):
    first = topic.publish(1, dedupe_id="a")
    repeat, new = topic.publish_batch([{"data": 1, "dedupe_id": "a"}, {"data": 2, "dedupe_id": "b"}])
    assert repeat == first
    assert [each.duplicate for each in (first, repeat, new)] == [False, True, False]
    assert topic.publish(2, dedupe_id="b").duplicate


def test_the_event_of_a_transaction_takes_a_dedupe_id(topic, store):
    store.transaction().publish(topic, 1, dedupe_id="a").commit()
    eventually(lambda: topic.stats().published == 1)
    assert topic.publish(1, dedupe_id="a").duplicate


def test_a_delivery_has_the_topic_and_key_of_its_event(cluster, topic, name, work):
    seen = []
    topic.subscribe(name, group_by_key=True)
    topic.publish(1, key="paid")
    work(cluster, lambda delivery: seen.append({"topic": delivery.topic, "key": delivery.key, "group": delivery.group}))
    eventually(lambda: seen)
    assert seen == [{"topic": name, "key": "paid", "group": "paid"}]
    assert topic.stats().subscriptions[0].group_by_key


def test_a_listener_reports_a_node_that_has_no_room_for_it(monkeypatch, topic, other, name, background, caplog):
    attempt = Caller._attempt

    async def refusing(self, waiter, call, node, wait_end, *rest):
        if call.route is READ_TOPIC and wait_end > time.monotonic():
            raise MufakatError("limit", "Too many requests are waiting.", retryable=True)
        return await attempt(self, waiter, call, node, wait_end, *rest)

    monkeypatch.setattr(Caller, "_attempt", refusing)
    waiting = background(next, topic.listen())
    eventually(lambda: "Too many requests are waiting" in caplog.text)
    monkeypatch.undo()
    other.topic(name).publish(1)
    assert waiting.result(DEADLINE).data == 1


@pytest.mark.parametrize(
    "call",
    [
        lambda topic: topic.listen(after=-1),
        lambda topic: topic.listen(after=True),
        lambda topic: topic.listen(after="now"),
        lambda topic: topic.listen(keys=[]),
        lambda topic: topic.listen(keys="a,b"),
        lambda topic: topic.listen(keys=b"a"),
        lambda topic: topic.listen(keys="a*b"),
        lambda topic: topic.listen(on_gap="ignore"),
        lambda topic: topic.publish(1, key="a*"),
        lambda topic: topic.publish_batch([1]),
        lambda topic: topic.publish_batch([{"data": 1, "kye": "a"}]),
        lambda topic: topic.unsubscribe("a", drop_backlog="no"),
        lambda topic: topic.subscribe("a", group_by_key="yes"),
        lambda topic: topic.configure(retention=0),
    ],
)
def test_a_wrong_argument_is_refused(topic, call):
    with pytest.raises(MufakatError, match="bad_request"):
        call(topic)


@pytest.mark.parametrize("topic_name", ["a", "orders", "é😀", "x" * 500])
def test_a_name_has_the_shard_that_the_nodes_give_it(nodes, topic_name):
    shards = 2**53 - 1
    assert shard_of(topic_name, shards) == nodes.ask("shardOf", json.dumps([topic_name, shards]))


def test_a_read_goes_to_a_replica_while_one_works():
    nodes = Nodes(Settings("http://127.0.0.1:1,http://127.0.0.1:2", None, None, None, 1, False, None, None))
    outsider, replica = nodes.all
    groups = [{"leader": "a"}, {"voters": ["b"]}]
    for node, node_id in [(outsider, "a"), (replica, "b")]:
        nodes._admit(node, {"cluster_id": "c", "node_id": node_id, "groups": groups})
    assert nodes.choose(False, "orders") is replica
    nodes.fail(replica)
    assert nodes.choose(False, "orders") is outsider
