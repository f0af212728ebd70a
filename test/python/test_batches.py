"""Concurrent calls share requests, and each keeps its own result."""

import asyncio
import json
import math
import threading

import pytest

import mufakat
from mufakat import _job_attempt
from mufakat._batches import Batches
from mufakat._connection import Connection
from mufakat._routes import COMPLETE_JOBS
from mufakat._waiting import Waiter
from support import DEADLINE, cancel, eventually, free_port, stats, until


@pytest.fixture
def posted(monkeypatch):
    """The last word of the path, and the body, of each POST. A retry on a busy machine is not counted."""
    begin, requests = Connection.begin, []

    def record(connection, method, target, body, headers):
        if method == "POST":
            fields = json.loads(body)
            if isinstance(fields, dict):
                fields.pop("request_id", None)
            if (request := (target.partition("?")[0].rpartition("/")[2], fields)) not in requests:
                requests.append(request)
        begin(connection, method, target, body, headers)

    monkeypatch.setattr(Connection, "begin", record)
    return requests


def stored(client, queue):
    messages = client.request("POST", f"/queue/{queue}/receive", {"max": 1_000})["messages"]
    return {message["id"]: message["data"] for message in messages}


def outcomes(calls):
    return asyncio.gather(*calls, return_exceptions=True)


def test_the_publishes_of_one_turn_share_a_request(run, other, name, posted):
    async def main(cluster):
        return await asyncio.gather(*(cluster.queue(name).publish(n, dedupe_id=n % 9) for n in range(10)))

    *new, repeated = run(main)
    assert [path for path, _ in posted] == ["batch"]
    assert stored(other, name) == {each.id: number for number, each in enumerate(new)}
    assert repeated == mufakat.Published(new[0].id, duplicate=True)


def test_the_events_of_one_turn_share_a_request(run, name, posted):
    async def main(cluster):
        return await asyncio.gather(*(cluster.topic(name).publish(n, key="é", dedupe_id=n % 2) for n in range(3)))

    first, second, repeated = run(main)
    assert [path for path, _ in posted] == ["batch"]
    assert repeated == first < second
    assert [each.duplicate for each in (first, second, repeated)] == [False, False, True]


def test_the_jobs_of_one_turn_share_a_request(run, other, name, posted):
    async def main(cluster):
        return await asyncio.gather(*(cluster.job_queue(name).add("é", [n], id=f"id-{n % 2}") for n in range(3)))

    added = run(main)
    assert [path for path, _ in posted] == ["batch"]
    assert [(job.id, job.duplicate) for job in added] == [("id-0", False), ("id-1", False), ("id-0", True)]
    assert [other.job_queue(name).get(job).data for job in added] == [[0], [1], [0]]


def test_a_refused_job_fails_alone_with_its_usual_error(run, other, name):
    async def main(cluster):
        jobs = cluster.job_queue(name)
        [usual] = await outcomes([jobs.add("job", 0, id="7")])
        return usual, await outcomes([jobs.add("job", None), jobs.add("job", 2, id="7"), jobs.add("job", 3)])

    usual, (first, refusal, last) = run(main)
    assert str(refusal) == str(usual)
    assert {job.id: job.data for job in other.job_queue(name).search()} == {first.id: None, last.id: 3}


def test_a_list_as_a_job_s_option_is_refused_by_name(cluster, name):
    with pytest.raises(mufakat.MufakatError, match="backoff"):
        cluster.job_queue(name).add("job", 1, backoff=["exponential", 1])


def test_large_jobs_share_requests_of_up_to_the_limit(run, name, posted):
    run(lambda cluster: asyncio.gather(*(cluster.job_queue(name).add(str(n), "x" * 500_000) for n in range(4))))
    assert [path for path, _ in posted] == ["batch", "batch"]


@pytest.mark.parametrize("options", [{"group": {"id": "g"}}, {"deduplication": {"id": "d"}}])
def test_jobs_whose_order_matters_go_alone(run, name, posted, options):
    run(lambda cluster: asyncio.gather(*(cluster.job_queue(name).add("job", n, **options) for n in range(2))))
    assert [path for path, _ in posted] == ["jobs", "jobs"]


@pytest.mark.parametrize("has_route", [True, False])
@pytest.mark.parametrize("loses_reply", [False, True])
def test_the_completions_of_one_turn_share_a_request(
    run, relay, other, name, posted, monkeypatch, caplog, has_route, loses_reply
):
    if not has_route:
        lacking = _job_attempt._COMPLETIONS._replace(route=COMPLETE_JOBS._replace(path="/job-queue/{}/absent"))
        monkeypatch.setattr(_job_attempt, "_COMPLETIONS", lacking)
    jobs = other.job_queue(name)
    added = jobs.add_many({"name": "job", "data": data} for data in (None, "é", [1.5]))

    async def main(cluster):
        together = asyncio.Barrier(len(added))

        async def handle(job):
            await together.wait()
            worker.stop()
            relay.is_cutting = loses_reply
            return job.data

        worker = cluster.job_queue(name).worker(handle, concurrency=len(added))
        await worker.run()

    run(main, urls=relay.url, discover=False)
    assert [jobs.result(job, wait=0) for job in added] == [None, "é", [1.5]]
    assert "delivered again" not in caplog.text
    if not loses_reply:
        assert [path for path, _ in posted].count("complete") == (1 if has_route else 3)


def test_a_lone_publish_takes_its_own_route(cluster, name, posted):
    cluster.queue(name).publish(1)
    assert posted == [(name, 1)]


def test_merged_calls_stay_within_the_limits_of_a_request(run, other, name, posted):
    sizes = [1] * 1_001 + [600_000] * 2 + [1_048_574]
    run(lambda cluster: asyncio.gather(*(cluster.queue(name).publish("x" * size) for size in sizes)), timeout=120)
    assert len(posted) == 4
    assert stats(other, name)["published"] == len(sizes)


@pytest.mark.parametrize("can_start_threads", [True, False])
def test_threads_share_a_request(other, name, posted, background, monkeypatch, can_start_threads):
    join, joined = Batches._join, threading.Barrier(8)

    def refuse(*_):
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr(Batches, "_join", lambda *given: (join(*given), joined.wait(DEADLINE))[0])
    if not can_start_threads:
        monkeypatch.setattr(Waiter, "start", refuse)
    calls = [background(other.queue(name).publish, number) for number in range(8)]
    ids = [call.result(DEADLINE).id for call in calls]
    assert len(posted) == (1 if can_start_threads else 8)
    assert stored(other, name) == dict(zip(ids, range(8), strict=True))


def test_an_interrupted_thread_leaves_the_others_their_results(other, name, background, monkeypatch):
    join, has_opened, has_joined = Batches._join, threading.Event(), threading.Event()

    async def interrupt(_):
        has_opened.set()
        has_joined.wait(DEADLINE)
        raise KeyboardInterrupt

    monkeypatch.setattr(Waiter, "pass_turn", interrupt)
    first = background(other.queue(name).publish, "first", group="g")
    has_opened.wait(DEADLINE)
    monkeypatch.setattr(Batches, "_join", lambda *given: (join(*given), has_joined.set())[0])
    second = other.queue(name).publish("second", group="g")
    assert isinstance(first.exception(DEADLINE), KeyboardInterrupt)
    assert stored(other, name) == {second.id: "second"}


def test_a_refused_message_fails_alone_with_its_usual_error(run, other, name):
    async def main(cluster):
        queue = cluster.queue(name)
        [usual] = await outcomes([queue.publish(0, delay=9, expires=1)])
        return usual, await outcomes([queue.publish(1), queue.publish(2, delay=9, expires=1), queue.publish(3)])

    usual, (first, refusal, last) = run(main)
    assert (str(refusal), refusal.outcome) == (str(usual), "definite")
    assert stored(other, name) == {first.id: 1, last.id: 3}


def test_a_bounded_queue_takes_the_messages_that_fit(run, other, name):
    other.request("PUT", f"/queue/{name}/settings", {"max_messages": 3})

    async def main(cluster):
        publishing = outcomes(map(cluster.queue(name).publish, range(5)))
        await until(lambda: stats(other, name)["published"] == 3)
        publishing.cancel()

    run(main, timeout=300)


def test_a_batch_whose_reply_is_lost_is_stored_once(run, relay, other, name):
    async def main(cluster):
        await cluster.request("GET", "/")
        relay.is_cutting = True
        return await asyncio.gather(*map(cluster.queue(name).publish, range(5)))

    published = run(main, urls=relay.url, discover=False)
    assert not relay.is_cutting
    assert stored(other, name) == {each.id: number for number, each in enumerate(published)}


def test_an_unanswered_batch_is_not_sent_again_as_single_calls(run, relay, name, posted):
    async def main(cluster):
        await cluster.request("GET", "/")
        relay.flowing.clear()
        return await outcomes(map(cluster.queue(name).publish, range(3)))

    errors = run(main, urls=relay.url, discover=False, timeout=2)
    assert {(error.code, error.outcome) for error in errors} == {("outcome_unknown", "unknown")}
    assert len(set(map(id, errors))) == 3
    assert {path for path, _ in posted} == {"batch"}


def test_without_a_node_each_call_fails_definitely(run, name):
    urls = f"https://127.0.0.1:{free_port()}"
    errors = run(lambda cluster: outcomes(map(cluster.queue(name).publish, range(3))), urls=urls, timeout=0.2)
    assert {(error.code, error.outcome) for error in errors} == {("no_connection", "definite")}


@pytest.mark.parametrize("cancelled", [0, 1])
def test_a_call_that_is_cancelled_before_its_request_is_not_sent(run, other, name, cancelled):
    async def main(cluster):
        tasks = [asyncio.create_task(cluster.queue(name).publish(number)) for number in range(3)]
        await asyncio.sleep(0)
        await cancel(tasks.pop(cancelled))
        await asyncio.gather(*tasks)

    run(main)
    assert set(stored(other, name).values()) == {0, 1, 2} - {cancelled}


def test_a_cancelled_call_is_not_overtaken_by_the_next_of_its_group(run, relay, other, name, monkeypatch):
    async def main(cluster):
        queue = cluster.queue(name)
        await cluster.request("GET", "/")
        relay.is_swallowing = True
        first = asyncio.create_task(queue.publish("first", group="g"))
        bystander = asyncio.create_task(queue.publish("bystander"))
        await until(lambda: not relay.is_swallowing)
        await cancel(first)
        await asyncio.gather(queue.publish("second", group="g"), bystander)

    monkeypatch.setattr("mufakat._caller.BALANCED_ATTEMPT", 1)
    run(main, urls=relay.url, discover=False)
    assert set(stored(other, name).values()) == {"first", "bystander"}


@pytest.mark.parametrize(("kind", "options"), [("queue", {"group": "g"}), ("topic", {})])
def test_a_cancelled_call_is_not_overtaken_by_publish_batch(run, relay, other, name, monkeypatch, kind, options):
    async def main(cluster):
        target = getattr(cluster, kind)(name)
        await cluster.request("GET", "/")
        relay.is_swallowing = True
        first, bystander = (asyncio.create_task(target.publish(data, **options)) for data in ("first", "bystander"))
        await until(lambda: not relay.is_swallowing)
        await cancel(first)
        await asyncio.gather(target.publish_batch([{"data": "second", **options}]), bystander)

    monkeypatch.setattr("mufakat._caller.BALANCED_ATTEMPT", 1)
    run(main, urls=relay.url, discover=False)
    if kind == "queue":
        assert list(stored(other, name).values()) == ["first"]
    else:
        assert other.request("GET", f"/topic/{name}", {"after": 0})["events"][0]["data"] == "first"


def test_a_batch_ends_with_its_last_caller(run, relay, name):
    async def main(cluster):
        await cluster.request("GET", "/")
        relay.flowing.clear()
        publishing = asyncio.gather(*map(cluster.queue(name).publish, range(3)))
        await until(lambda: relay.is_holding_back)
        await cancel(publishing)
        for _ in range(5):
            await asyncio.sleep(0)
        assert asyncio.all_tasks() == {asyncio.current_task()}

    run(main, urls=relay.url, discover=False)


def test_stuck_requests_do_not_hold_up_a_later_publish(run, relay, name, monkeypatch):
    async def main(cluster):
        stuck = []
        for number in range(5):
            await cluster.request("GET", "/")
            relay.is_swallowing = True
            stuck.append(asyncio.create_task(cluster.queue(name).publish(number)))
            await until(lambda: not relay.is_swallowing)
        await cluster.queue(name).publish("later")
        assert not any(task.done() for task in stuck)
        await cancel(asyncio.gather(*stuck))

    monkeypatch.setattr("mufakat._caller.BALANCED_ATTEMPT", DEADLINE)
    monkeypatch.setattr("mufakat._caller.TICK", DEADLINE)
    run(main, urls=relay.url, discover=False, timeout=DEADLINE)


def test_publish_batch_keeps_the_order_through_several_requests(cluster, other, name, posted):
    queue = cluster.queue(name)
    assert queue.publish_batch([]) == []
    last = {"data": None, "delay": 0.00001, "expires": 600, "priority": 0, "group": 7, "dedupe_id": 0}
    published = queue.publish_batch([*({"data": n, "dedupe_id": n} for n in range(1_000)), last])
    assert [len(body["messages"]) for _, body in posted] == [1_000, 1]
    assert list(stored(other, name).items()) == [(each.id, n) for n, each in enumerate(published[:-1])]
    assert published[-1] == mufakat.Published(published[0].id, duplicate=True)


def test_a_failed_publish_batch_says_how_far_it_came(other, name):
    large = {"data": "x" * 600_000}
    with pytest.raises(mufakat.MufakatError, match=r"messages\.2\.expires") as failure:
        other.queue(name).publish_batch([large, large, {"data": 1, "delay": 9, "expires": 1}])
    details = failure.value.details
    assert [each.id for each in details["published"]] == list(stored(other, name))
    assert (failure.value.outcome, details["uncertain"]) == ("unknown", 0)
    assert details["fields"][0]["field"] == "messages.2.expires"


@pytest.mark.parametrize(
    "bad", [1, {}, {"data": 1, "key": 1}, {"data": {1}}, {"data": 1, "priority": 10}, {"data": "x" * 1_048_000}]
)
def test_publish_batch_checks_all_messages_before_it_sends_any(other, name, posted, bad):
    with pytest.raises(mufakat.MufakatError, match=r"bad_request|too_large"):
        other.queue(name).publish_batch([*[{"data": 1}] * 1_001, bad])
    assert posted == []


def test_a_worker_s_nacks_of_one_turn_share_a_request_for_each_reason(run, other, name, posted):
    other.queue(name).publish_batch({"data": number % 2} for number in range(6))

    async def main(cluster):
        def handle(job):
            worker.stop()
            raise mufakat.DeadLetterError(job.data)

        worker = cluster.queue(name).worker(handle, concurrency=6)
        await worker.run()

    run(main)
    assert [len(body["ack_tokens"]) for path, body in posted if path == "nack"] == [3, 3]
    dead = other.request("GET", f"/queue/{name}/dead")["messages"]
    assert [each["reason"] for each in dead] == [f"DeadLetterError: {each['data']}" for each in dead]


def test_a_busy_worker_acks_with_its_polls(run, other, name, posted, monkeypatch):
    monkeypatch.setattr("mufakat._message_worker.ATTEMPT", DEADLINE)
    other.queue(name).publish_batch({"data": number} for number in range(12))

    async def main(cluster):
        worker = cluster.queue(name).worker(lambda job: job.data == 11 and worker.stop(), concurrency=4)
        await worker.run()

    posted.clear()
    run(main)
    polls = [body for path, body in posted if path == "subscribe" and "held" not in body]
    assert [(len(poll.get("ack_tokens", [])), poll["credit"]) for poll in polls] == [(0, 4), (4, 4), (4, 4)]
    assert [len(body["ack_tokens"]) for path, body in posted if path == "ack"] == [4]
    assert stats(other, name)["acked"] == 12


@pytest.mark.parametrize("fault", ["is_cutting", "is_swallowing"])
def test_the_ack_of_a_lost_poll_is_not_lost(relayed, relay, other, name, work, fault, caplog, monkeypatch):
    seen = []

    def handle(job):
        seen.append((job.data, job.failures))
        setattr(relay, fault, job.data == 0)

    # A probe could otherwise take the fault in the place of the poll.
    monkeypatch.setattr("mufakat._leases.VERIFY_INTERVAL", math.inf)
    monkeypatch.setattr("mufakat._message_worker.WAIT", 0.5)
    other.queue(name).publish_batch({"data": number, "group": "g"} for number in range(3))
    work(relayed, handle, visibility=600)
    eventually(lambda: stats(other, name)["acked"] == 3)
    assert seen == [(0, 0), (1, 0), (2, 0)]
    assert "delivered again" not in caplog.text


def test_a_worker_never_runs_more_handlers_than_its_concurrency(other, name, work):
    slots, seen = threading.BoundedSemaphore(5), []

    def handle(job):
        assert slots.acquire(blocking=False)
        seen.append(job.data)
        if job.data % 3 == 0:
            other.request("GET", "/")
        slots.release()

    other.queue(name).publish_batch({"data": number} for number in range(150))
    work(other, handle, concurrency=5)
    eventually(lambda: stats(other, name)["acked"] == 150)
    assert (sorted(seen), stats(other, name)["nacked"]) == (list(range(150)), 0)
