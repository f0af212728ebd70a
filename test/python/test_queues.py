import asyncio
import concurrent.futures
import json
import threading
from collections import Counter

import pytest

import mufakat
from support import DEADLINE, eventually, stats


def blocked_until(event, cluster, on_start):
    """Returns a handler of the client's kind that waits for the event."""

    async def handle(job):
        on_start(job)
        await asyncio.to_thread(event.wait)

    return (lambda job: on_start(job) or event.wait()) if isinstance(cluster, mufakat.Cluster) else handle


def test_each_message_is_handled_once_and_groups_keep_their_order(cluster, other, name, work):
    seen = []
    work(cluster, lambda job: seen.append((job.group, job.data)), concurrency=8)
    for number in range(60):
        cluster.queue(name).publish(number, group=f"g {number % 3}&")
    eventually(lambda: stats(other, name)["acked"] == 60)
    assert sorted(seen, key=lambda each: each[0]) == [(f"g {g}&", n) for g in range(3) for n in range(g, 60, 3)]


def test_publishing_takes_its_options(cluster, other, name):
    queue = cluster.queue(name)
    first = queue.publish(None, delay=600, expires=900, priority=9, dedupe_id=42)
    assert queue.publish(None, dedupe_id="42") == mufakat.Published(first.id, duplicate=True)
    assert stats(other, name)["delayed"] == 1
    assert not queue.publish(None, delay=0.00001).duplicate


def test_a_slow_handler_keeps_its_message_and_its_slot(cluster, other, name, work):
    jobs, may_end = [], threading.Event()
    worker, running = work(cluster, blocked_until(may_end, cluster, jobs.append), concurrency=2, visibility=5)
    for number in range(3):
        other.queue(name).publish(number)
    eventually(lambda: len(jobs) == 2)
    [listed] = other.request("GET", f"/queue/{name}/workers")["workers"]
    assert (listed["capacity"], listed["in_flight"]) == (2, 2)
    worker.stop()
    with pytest.raises(concurrent.futures.TimeoutError):
        running.result(5.5)
    assert [job.held for job in jobs] == [True, True]
    may_end.set()
    running.result(DEADLINE)
    counts = stats(other, name)
    assert (counts["acked"], counts["ready"], counts["timed_out"]) == (2, 1, 0)


def test_a_message_that_arrives_late_in_a_poll_is_extended_first(cluster, other, name, work):
    held = []
    work(cluster, lambda job: held.append((job.held, job.attempt)), visibility=2)
    other.queue(name).publish(1, delay=3)
    assert eventually(lambda: held) == [(True, 1)]


def test_errors_steer_the_retry(cluster, other, name, work):
    other.request("PUT", f"/queue/{name}/settings", {"max_deliveries": 2, "backoff": 0.1})
    errors = {
        "plain": ValueError("é\ud800" * 2_000),
        "cancelled": asyncio.CancelledError(),
        "dead": mufakat.DeadLetterError("no address"),
        "later": mufakat.RetryLaterError("busy", delay="600"),
        "nan": mufakat.RetryLaterError("busy", delay=float("nan")),
    }
    runs = Counter()

    def handle(job):
        runs[job.data] += 1
        assert job.is_last_attempt == (job.failures == 1)
        raise errors[job.data]

    work(cluster, handle)
    for kind in errors:
        other.queue(name).publish(kind)
    eventually(lambda: stats(other, name)["dead"] == 4)
    assert runs == {"plain": 2, "cancelled": 2, "dead": 1, "later": 1, "nan": 2}
    reasons = {each["data"]: each["reason"] for each in other.request("GET", f"/queue/{name}/dead")["messages"]}
    assert reasons["dead"] == "DeadLetterError: no address"
    assert reasons["plain"].startswith("ValueError: é?")


def test_a_delivery_whose_reply_is_lost_returns_without_a_failure(relayed, relay, other, name, work):
    other.queue(name).publish(1)
    jobs = []
    relay.is_cutting = True
    work(relayed, jobs.append, visibility=600)
    [job] = eventually(lambda: jobs)
    assert (job.attempt, job.failures) == (2, 0)


def test_a_worker_that_is_cut_off_knows_before_the_next_one_begins(relayed, relay, other, name, work):
    jobs, seen, may_end = [], [], threading.Event()
    work(relayed, blocked_until(may_end, relayed, jobs.append), visibility=2)
    other.queue(name).publish(1)
    [job] = eventually(lambda: jobs)
    relay.flowing.clear()
    work(other, lambda _: seen.append(job.held))
    assert eventually(lambda: seen) == [False]
    relay.flowing.set()
    may_end.set()


def test_a_message_that_python_cannot_parse_fails_alone(cluster, nodes, other, name, work):
    other.request("PUT", f"/queue/{name}/settings", {"max_deliveries": 1, "visibility": 600})
    other.queue(name).publish("first")
    # Python refuses integers of more than 4,300 digits.
    nodes.ask("javascript", f"cluster.queue('{name}').publish(new RawJson('1'.repeat(5000)))")
    other.queue(name).publish("last")
    work(cluster, lambda job: None, concurrency=4)
    eventually(lambda: stats(other, name)["acked"] == 2 and stats(other, name)["dead"] == 1)


def test_a_refused_token_ends_the_worker(connect, nodes, work):
    token = nodes.new_token("--role", "reader", "--label", "reader")
    _, running = work(connect(token=token), print)
    assert running.exception(DEADLINE).code == "forbidden"


def test_closing_stops_an_idle_worker(cluster, other, name, work):
    _, running = work(cluster, print)
    eventually(lambda: other.request("GET", f"/queue/{name}/workers")["workers"])
    cluster.close()
    assert running.result(DEADLINE) is None


def test_a_handler_that_has_not_run_acks_nothing(other, name, work):
    async def handle(job):
        pass

    with pytest.raises(mufakat.MufakatError, match=r"mufakat\.aio"):
        other.queue(name).worker(handle)
    with pytest.raises(mufakat.MufakatError, match=r"mufakat\.aio"):
        other.lock(name, on_lost=handle)
    other.request("PUT", f"/queue/{name}/settings", {"max_deliveries": 1})
    work(other, lambda job: handle(job))
    other.queue(name).publish(1)
    eventually(lambda: stats(other, name)["dead"] == 1)


def test_a_rate_limit_counts(cluster, name):
    limit = cluster.rate_limit(name, limit=3, window=3600)
    assert limit.take("ani", cost=2).remaining == 1
    refusal = limit.take("ani", cost=2)
    assert not refusal
    assert 1000 < refusal.retry_after <= 1200
    limit.reset("ani")
    assert limit.take("ani", cost=3)


def test_a_receipt_verifies_and_an_identity_appends_once(cluster, nodes, name, tmp_path):
    receipt = cluster.ledger.submit({"to": "é"}, identity=(name, 1))
    assert cluster.ledger.submit({"to": "é"}, identity=(name, 1))["sequence"] == receipt["sequence"]
    (tmp_path / "receipt.json").write_text(json.dumps(receipt))
    assert nodes.command("ledger", "verify", str(tmp_path / "receipt.json"), "--genesis", nodes.genesis)
    with pytest.raises(mufakat.MufakatError, match="timestamp_reused"):
        cluster.ledger.submit({"to": "b"}, identity=(name, 1))


def test_an_entry_can_be_submitted_without_its_certificate(cluster, name):
    confirmation = cluster.ledger.submit({"to": "é"}, identity=(name, 1), certificate=False)
    receipt = cluster.ledger.submit({"to": "é"}, identity=(name, 1))
    del receipt["certificate"]
    assert confirmation == receipt


def test_a_handler_past_its_time_limit_fails_and_frees_its_slot(cluster, other, name, work, stack):
    other.request("PUT", f"/queue/{name}/settings", {"max_deliveries": 1})
    jobs, may_end = [], threading.Event()
    hang = blocked_until(may_end, cluster, jobs.append)
    worker, running = work(cluster, lambda job: job.data == "hangs" and hang(job), handler_timeout=2)
    stack.callback(may_end.set)
    for message in ("hangs", "returns"):
        other.queue(name).publish(message)
    eventually(lambda: stats(other, name)["acked"] == 1)
    with pytest.raises(mufakat.MufakatError, match="job_timeout"):
        jobs[0].assert_held()
    may_end.set()
    other.queue(name).publish("returns")
    eventually(lambda: stats(other, name)["acked"] == 2)
    worker.stop()
    running.result(DEADLINE)
    [dead] = other.request("GET", f"/queue/{name}/dead")["messages"]
    assert "job_timeout" in dead["reason"]


def test_too_many_threads_past_their_time_limit_stop_the_worker(other, name, work, stack, monkeypatch):
    monkeypatch.setattr("mufakat._worker.MAX_OVERDUE", 2)
    may_end = threading.Event()
    _, running = work(other, lambda _: may_end.wait(), handler_timeout=0.01)
    stack.callback(may_end.set)
    for message in range(3):
        other.queue(name).publish(message)
    assert running.exception(DEADLINE).code == "job_timeout"
