"""Nodes die, pause and are replaced, and replies get lost."""

import asyncio
import contextlib
import logging
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from mufakat import LockLostError, MufakatError
from mufakat._caller import Caller
from mufakat._nodes import Node
from support import DEADLINE, Nodes, cancel, eventually, free_port, holders, stats, waiters


def sequences(cluster, name):
    """The ledger also has the nodes' audit entries. A later entry shows that the earlier ones are there."""
    cluster.ledger.submit({})
    entries = cluster.request("GET", "/pbft/log", {"limit": 1_000})["entries"]
    return [entry["sequence"] for entry in entries if entry["operation"] == {"name": name}]


@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_a_holder_and_a_waiter_outlast_their_node(connect, nodes, name, background, fault):
    leader = nodes.ask("leader")
    cluster = connect(urls=nodes.urls[leader])
    with cluster.lock(name, ttl=9) as lock:
        waiting = background(cluster.lock, name, wait=None)
        eventually(lambda: waiters(cluster, name))
        nodes.ask(fault, leader)
        assert not lock.wait_lost(9)
    assert waiting.result(DEADLINE).fencing_token > lock.fencing_token


def test_a_dead_or_silent_first_address_is_skipped(connect, nodes, name):
    nodes.ask("pause", "node1")
    cluster = connect(urls=[f"https://127.0.0.1:{free_port()}", *nodes.urls.values()])
    assert cluster.rate_limit(name, limit=2, window=600).take("a").remaining == 1


def test_without_a_node_the_failure_is_definite(connect, name):
    with pytest.raises(MufakatError, match="connection refused") as failure:
        connect(urls=f"https://127.0.0.1:{free_port()}", timeout=1).lock(name, wait=0)
    assert (failure.value.code, failure.value.outcome, failure.value.retryable) == ("no_connection", "definite", True)


def test_a_node_that_has_restarted_gets_a_new_connection(connect, nodes, name):
    cluster = connect(urls=nodes.urls["node3"], discover=False)
    cluster.request("GET", "/")
    nodes.ask("kill", "node3")
    nodes.ask("heal")
    assert cluster.cache().set(name, 1)


def test_lost_replies_repeat_no_lock_message_or_entry(relayed, relay, other, name):
    def lossy(call, *given):
        relay.is_cutting = True
        result = call(*given)
        assert not relay.is_cutting
        return result

    lock = lossy(relayed.lock, name)
    assert lossy(lock.release) is True
    assert holders(other, name) == []
    lossy(relayed.queue(name).publish, 1)
    assert stats(other, name)["published"] == 1
    sequence = lossy(relayed.ledger.submit, {"name": name})["sequence"]
    assert sequences(relayed, name) == [sequence]


def test_a_request_that_must_not_repeat_is_sent_once(relayed, relay, other, name):
    limit = relayed.rate_limit(name, limit=10, window=3600)
    for call in [lambda: limit.take("a"), lambda: relayed.cache().set(name, 1)]:
        relay.is_cutting = True
        with pytest.raises(MufakatError) as failure:
            call()
        assert (failure.value.code, failure.value.outcome) == ("outcome_unknown", "unknown")
        relayed.request("GET", "/")
    assert limit.take("a", cost=0).remaining == 9


def test_a_ledger_entry_with_an_unknown_outcome_can_be_submitted_again(connect, relay, name):
    cluster = connect(urls=relay.url, discover=False, timeout=5)
    cluster.request("GET", "/")
    relay.flowing.clear()
    with pytest.raises(MufakatError, match="outcome_unknown") as failure:
        cluster.ledger.submit({"name": name})
    relay.flowing.set()
    receipt = cluster.ledger.submit({"name": name}, identity=failure.value.details["identity"])
    assert sequences(cluster, name) == [receipt["sequence"]]


def test_a_worker_outlasts_the_death_of_all_nodes(cluster, nodes, other, name, background):
    seen = []
    worker = cluster.queue(name).worker(lambda job: seen.append((job.data, job.failures)), concurrency=2)
    running = background(worker.run)
    other.queue(name).publish("before")
    eventually(lambda: stats(other, name)["acked"] == 1)
    for node in nodes.urls:
        nodes.ask("kill", node)
    nodes.ask("heal")
    other.queue(name).publish("after")
    eventually(lambda: stats(other, name)["acked"] == 2)
    worker.stop()
    running.result(DEADLINE)
    assert seen == [("before", 0), ("after", 0)]


def test_a_cache_that_fails_open_survives_an_outage(connect, relay, name, caplog):
    cluster = connect(urls=relay.url, discover=False, timeout=2)
    pages = cluster.cache_namespace(name, fail_open=True)
    eventually(lambda: pages.set("a", "cached"))
    relay.flowing.clear()
    with caplog.at_level(logging.WARNING):
        assert [pages.get_or_load("a", lambda: "loaded"), pages.get("a"), pages.set("a", 1)] == ["loaded", None, False]
    assert "The cache is unavailable" in caplog.text
    with pytest.raises(MufakatError):
        pages.invalidate("tag")
    relay.flowing.set()
    eventually(lambda: pages.get("a") == "cached")


def test_a_recreated_cluster_ends_the_locks(connect, name, stack):
    own = stack.enter_context(contextlib.closing(Nodes()))
    cluster = connect(**own.options(token=own.admin_token))
    lock = cluster.lock(name, ttl=600)
    own.ask("recreate")
    assert lock.wait_lost(DEADLINE)
    with pytest.raises(LockLostError, match="cluster was replaced"):
        lock.assert_held()
    with cluster.lock(name, wait=0) as successor:
        assert lock.release() is False
        assert holders(cluster, name) == [successor.owner]


def test_a_receive_whose_reply_is_lost_is_not_repeated(relayed, relay, other, name):
    for message in range(2):
        other.queue(name).publish(message)
    relay.is_cutting = True
    with pytest.raises(MufakatError, match="outcome_unknown"):
        relayed.request("GET", f"/queue/{name}")


def test_stuck_extensions_do_not_delay_a_lock_s_renewal(other, name, background, monkeypatch):
    may_end = threading.Event()

    async def stuck(*_):
        may_end.wait()

    for message in range(20):
        other.queue(name).publish(message)
    monkeypatch.setattr("mufakat._delivery.Delivery.renew", stuck)
    worker = other.queue(name).worker(lambda job: may_end.wait(), concurrency=20, visibility=3)
    running = background(worker.run)
    try:
        with other.lock(name, ttl=5) as lock:
            assert not lock.wait_lost(7)
    finally:
        may_end.set()
        worker.stop()
        running.result(DEADLINE)


def test_a_refusal_from_an_address_that_never_worked_ends_no_lock(other, name, stack):
    class Refusing(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(401)
            self.end_headers()
            self.wfile.write(b'{"error": {"code": "unauthorized", "message": "This is another cluster."}}')

    server = stack.enter_context(HTTPServer(("127.0.0.1", 0), Refusing))
    threading.Thread(target=server.handle_request, daemon=True).start()
    with other.lock(name) as lock:
        advertised = Node(f"http://127.0.0.1:{server.server_port}")
        lock._hold.caller.nodes.probe(advertised)
        eventually(lambda: not advertised.is_probed)


def test_a_request_that_a_load_balancer_swallows_is_sent_again(relayed, relay, other, name):
    relay.is_swallowing = True
    relayed.queue(name).publish(1)
    assert (relay.is_swallowing, stats(other, name)["published"]) == (False, 1)


def test_stuck_publishes_do_not_hold_up_other_kinds_of_calls(run, name, monkeypatch):
    attempt = Caller._attempt

    async def stick(caller, waiter, call, *rest):
        if call.route.name == "queues.publish":
            await asyncio.Event().wait()
        return await attempt(caller, waiter, call, *rest)

    async def main(cluster):
        stuck = asyncio.gather(*(cluster.queue(f"{name}-{n}").publish(1) for n in range(140)), return_exceptions=True)
        await asyncio.sleep(0)
        assert await cluster.cache().delete(name) is False
        await cluster.cache_namespace(name).invalidate("x")
        assert await cluster.claim(name, keep=1)
        await cluster.ledger.submit({})
        await cancel(stuck)

    monkeypatch.setattr(Caller, "_attempt", stick)
    run(main)
