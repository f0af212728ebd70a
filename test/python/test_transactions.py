import asyncio
import base64
import functools
import http.server
import logging
import signal
import threading
from datetime import timedelta

import pytest

import mufakat
from mufakat import Committed, MufakatError, OutOfRangeError, VersionMismatchError
from support import DEADLINE, eventually, stats


def receive(client, queue):
    return client.request("GET", f"/queue/{queue}", {"wait": DEADLINE})


def committing(cluster, name, build, then=lambda job: None):
    """Returns a handler of the client's kind, which commits an ack with the operations of `build` and calls `then`."""
    is_blocking = isinstance(cluster, mufakat.Cluster)
    store = (cluster if is_blocking else cluster._target).store(name)

    def handle(job):
        build(store.transaction().ack(job), job).commit()
        then(job)

    async def handle_async(job):
        await build(store.transaction().ack(job), job).commit()
        await asyncio.to_thread(then, job)

    return handle if is_blocking else handle_async


def count(transaction, job):
    return transaction.increment("runs")


def test_a_transaction_returns_its_version_and_a_result_for_each_operation(store):
    old = store.set("old", 1)
    done = store.transaction().check("old", old).set("a", None, ttl=600).increment("n", 2).delete("old").commit()
    assert done == Committed(store.read("a").version, duplicate=False, results=[None, None, 2, True])
    assert store.transaction().set("a", 1).commit().results == [None]


@pytest.mark.parametrize(
    ("add", "kind"),
    [
        (lambda transaction: transaction.check("b", "1"), VersionMismatchError),
        (lambda transaction: transaction.set("b", 1, if_version="1"), VersionMismatchError),
        (lambda transaction: transaction.delete("b", if_version="1"), VersionMismatchError),
        (lambda transaction: transaction.increment("b", -1, min=0), OutOfRangeError),
    ],
)
def test_a_failed_condition_changes_and_sends_nothing(cluster, store, name, add, kind):
    with pytest.raises(kind) as refusal:
        add(store.transaction().set("a", 1).publish(cluster.queue(name), 1)).commit()
    assert refusal.value.details["index"] == 2
    assert store.read("a") is None
    assert stats(cluster, name)["published"] == 0


def test_a_transaction_sends_messages_events_and_jobs(cluster, store, name):
    listener, jobs = cluster.topic(f"t{name}").listen(), cluster.job_queue(f"j{name}")
    transaction = store.transaction().publish(cluster.queue(f"q{name}"), None, group=7, priority=3)
    transaction.publish(cluster.topic(f"t{name}"), {"n": 1}, key="paid")
    transaction.add(jobs, "render", [1], id="order-7", delay=timedelta(hours=1)).commit()
    assert receive(cluster, f"q{name}").items() >= {"data": None, "group": "7", "priority": 3}.items()
    assert next(listener).key == "paid"
    job = eventually(lambda: jobs.get("order-7"))
    assert job.data == [1]
    assert job.state == "delayed"


def test_the_stats_show_the_effects_that_a_full_queue_refuses(cluster, store, other, name):
    other.request("PUT", f"/queue/{name}/settings", {"max_messages": 1})
    store.transaction().publish(cluster.queue(name), 1).publish(cluster.queue(name), 2).commit()
    eventually(lambda: store.stats().blocked_effects == 1)
    [waiting] = store.stats().targets
    assert waiting.target == name
    assert waiting.blocked_by is not None


def test_a_duplicate_changes_nothing(store):
    first = store.transaction(dedupe_id=7, dedupe_window=timedelta(hours=1)).increment("n").commit()
    assert store.transaction(dedupe_id="7").increment("n").commit() == Committed(first.version, True, [])
    assert store.get("n") == 1


def test_an_operation_keeps_its_value_as_it_was(store):
    value = {"state": "new"}
    transaction = store.transaction().set("a", value)
    value["state"] = "changed"
    transaction.commit()
    assert store.get("a") == {"state": "new"}


def test_a_transaction_is_sent_only_once(store):
    transaction = store.transaction().increment("n")
    transaction.commit()
    for call in (transaction.commit, lambda: transaction.increment("n")):
        with pytest.raises(MufakatError, match="has been sent"):
            call()


@pytest.mark.parametrize(
    "add",
    [
        lambda transaction, _: transaction.check("a", None),
        lambda transaction, _: transaction.set("", 1),
        lambda transaction, _: transaction.set("a", {7: 1}),
        lambda transaction, _: transaction.publish("orders", 1),
        lambda transaction, cluster: transaction.publish(cluster.job_queue("a"), 1),
        lambda transaction, cluster: transaction.publish(cluster.queue("a"), float("nan")),
        lambda transaction, cluster: transaction.publish(cluster.queue("a"), 1, key="b"),
        lambda transaction, cluster: transaction.publish(cluster.topic("a"), 1, delay=1),
        lambda transaction, cluster: transaction.add(cluster.queue("a"), "b", 1),
        lambda transaction, cluster: transaction.add(cluster.job_queue("a"), "b", 1, atempts=3),
        lambda transaction, _: transaction.ack(None),
    ],
)
def test_a_wrong_operation_is_refused_with_its_index_and_not_added(cluster, store, add):
    transaction = store.transaction().delete("a")
    with pytest.raises(MufakatError, match="bad_request: Operation 1: "):
        add(transaction, cluster)
    assert transaction.commit().results == [False]


def test_a_transaction_has_at_most_128_operations(store):
    transaction = functools.reduce(lambda each, key: each.set(key, 1), range(128), store.transaction())
    with pytest.raises(MufakatError, match="at most 128"):
        transaction.set("a", 1)


def test_only_one_transaction_acks_a_received_message(cluster, store, name):
    cluster.queue(name).publish(1)
    token = receive(cluster, name)["ack_token"]
    store.transaction().ack(token).increment("n").commit()
    assert stats(cluster, name)["acked"] == 1
    with pytest.raises(MufakatError, match="stale_attempt"):
        store.transaction().ack(token).increment("n").commit()
    assert store.get("n") == 1


def test_a_webhook_that_fails_after_its_commit_is_not_called_again(store, other, name, stack, background):
    class Webhook(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            amount = int(self.rfile.read(int(self.headers["content-length"])))
            store.transaction().ack(self.headers["mufakat-ack-token"]).increment("sum", amount).commit()
            self.send_error(500)

    server = stack.enter_context(http.server.HTTPServer(("127.0.0.1", 0), Webhook))
    background(server.serve_forever)
    stack.callback(server.shutdown)
    push = {"url": f"http://127.0.0.1:{server.server_port}", "secret": f"whsec_{base64.b64encode(bytes(32)).decode()}"}
    other.request("PUT", f"/queue/{name}/push", push)
    stack.callback(other.request, "DELETE", f"/queue/{name}/push")
    other.queue(name).publish(7)
    eventually(lambda: stats(other, name)["acked"] == 1)
    assert store.get("sum") == 7


def test_a_store_acks_only_the_queue_of_its_name(cluster, store, name):
    cluster.queue(f"q{name}").publish(1)
    with pytest.raises(MufakatError, match=r"bad_request.*only the store of that name"):
        store.transaction().ack(receive(cluster, f"q{name}")["ack_token"]).commit()


def test_a_handler_that_commits_its_ack_raises_no_alarm(cluster, store, other, name, work, caplog):
    worker, running = work(cluster, committing(cluster, name, count))
    other.queue(name).publish(1)
    eventually(lambda: stats(other, name)["acked"] == 1)
    worker.stop()
    running.result(DEADLINE)
    assert store.get("runs") == 1
    assert [record for record in caplog.records if record.levelno >= logging.WARNING] == []


@pytest.mark.parametrize(
    "error", [ValueError("late"), mufakat.DeadLetterError("late"), mufakat.RetryLaterError("late")]
)
def test_an_exception_after_the_commit_is_logged_and_leaves_the_message_acked(
    cluster, store, other, name, work, caplog, error
):
    def fail(job):
        raise error

    work(cluster, committing(cluster, name, count, fail))
    other.queue(name).publish(1)
    eventually(lambda: stats(other, name)["acked"] == 1)
    assert stats(other, name)["dead"] == 0
    assert store.get("runs") == 1
    [record] = caplog.records
    assert "stays acked" in record.message


def test_a_message_fails_if_its_transaction_is_never_committed(cluster, other, name, work, caplog):
    store = (cluster if isinstance(cluster, mufakat.Cluster) else cluster._target).store(name)
    other.request("PUT", f"/queue/{name}/settings", {"max_deliveries": 1})
    work(cluster, lambda job: store.transaction().ack(job).increment("runs"))
    other.queue(name).publish(1)
    eventually(lambda: stats(other, name)["dead"] + stats(other, name)["acked"] == 1)
    assert stats(other, name)["dead"] == 1
    assert "commit()" in caplog.text


def test_a_message_fails_if_its_commit_is_not_awaited(cluster, other, name, work):
    if isinstance(cluster, mufakat.Cluster):
        pytest.skip("A blocking commit needs no await.")

    async def handle(job):
        # Closing the coroutine only avoids Python's warning.
        cluster._target.store(name).transaction().ack(job).increment("runs").commit().close()

    other.request("PUT", f"/queue/{name}/settings", {"max_deliveries": 1})
    work(cluster, handle)
    other.queue(name).publish(1)
    eventually(lambda: stats(other, name)["dead"] + stats(other, name)["acked"] == 1)
    assert stats(other, name)["dead"] == 1


def test_a_message_is_acked_if_its_unused_transaction_has_only_the_ack(cluster, other, name, work):
    store = (cluster if isinstance(cluster, mufakat.Cluster) else cluster._target).store(name)
    work(cluster, lambda job: store.transaction().ack(job))
    other.queue(name).publish(1)
    eventually(lambda: stats(other, name)["acked"] == 1)


def test_a_time_limit_after_the_commit_leaves_the_message_acked(cluster, other, name, work, caplog, stack):
    may_end = threading.Event()
    work(cluster, committing(cluster, name, count, lambda _: may_end.wait(DEADLINE)), handler_timeout=2)
    stack.callback(may_end.set)
    other.queue(name).publish(1)
    eventually(lambda: stats(other, name)["acked"] == 1)
    assert "It stays acked" in caplog.text


def test_a_worker_that_is_cut_off_after_its_commit_announces_no_second_delivery(
    relayed, relay, other, name, work, caplog
):
    def cut_off(job):
        relay.close()
        eventually(lambda: not job.held)
        worker.stop()

    worker, running = work(relayed, committing(relayed, name, count, cut_off), visibility=3)
    other.queue(name).publish(1)
    running.result(DEADLINE)
    eventually(lambda: stats(other, name)["acked"] == 1)
    assert "delivered again" not in caplog.text


def test_a_paused_worker_cannot_commit_after_another_has(python, other, name):
    program = python("""
        cluster = mufakat.connect()
        def handle(job):
            print("handling")
            signal.raise_signal(signal.SIGSTOP)
            cluster.store(NAME).transaction().ack(job).increment("runs").commit()
        cluster.queue(NAME).worker(handle, visibility=2).run()
    """)
    other.queue(name).publish(1)
    program.prints("handling")
    other.store(name).transaction().ack(receive(other, name)["ack_token"]).increment("runs").commit()
    program.process.send_signal(signal.SIGCONT)
    program.prints("stale_attempt")
    assert other.store(name).get("runs") == 1


def test_each_message_takes_effect_once_while_handlers_fail_and_each_node_is_killed(
    cluster, store, nodes, other, name, work
):
    other.request("PUT", f"/queue/{name}/settings", {"max_deliveries": 100, "backoff": 0.1})
    receipts = (cluster if isinstance(cluster, mufakat.Cluster) else cluster._target).queue(f"r{name}")

    def build(transaction, job):
        assert job.data % 5 != 0 or job.failures > 0, "a failure before the commit"
        return transaction.increment(job.data).publish(receipts, job.data)

    def then(job):
        assert job.data % 3 != 0, "a failure after the commit"

    work(cluster, committing(cluster, name, build, then), concurrency=4, visibility=5)
    for round_number, node in enumerate(nodes.urls):
        batch = other.store(name).transaction()
        for number in range(50):
            batch.publish(other.queue(name), 50 * round_number + number)
        batch.commit()
        nodes.ask("kill", node)
        nodes.ask("heal")
    eventually(lambda: stats(other, name)["acked"] == 150 and store.stats().effects == 0)
    assert [entry.value for entry in store.read_many(range(150))] == [1] * 150
    assert stats(other, f"r{name}")["published"] == 150
