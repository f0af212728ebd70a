import asyncio
import contextlib
import inspect
import itertools
import json
import threading
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

import pytest

import mufakat
from mufakat._client import Client
from support import DEADLINE, cancel, eventually


@pytest.fixture
def jobs(other, name):
    """The queue, as another process sees it."""
    return other.job_queue(name)


@pytest.fixture
def operated(connect, nodes, name):
    """The queue, for a client that may pause it and act on all matches."""
    return connect(token=nodes.admin_token).job_queue(name)


@pytest.fixture
def work(name, background, stack):
    """Runs a worker until the test ends. The handler may be an `async def` for either client."""

    def start(client, handler, **options):
        if isinstance(client, mufakat.Cluster) and inspect.iscoroutinefunction(handler):
            worker = client.job_queue(name).worker(lambda job: asyncio.run(handler(job)), **options)
        else:
            worker = client.job_queue(name).worker(handler, **options)
        running = background(worker.run)
        stack.callback(lambda: worker.stop() or running.exception(DEADLINE))
        return worker, running

    return start


@pytest.fixture
def gate(stack):
    """Holds handlers back, until the test ends at the latest. It opens before `stack` waits for the workers."""
    gate = threading.Event()
    yield gate
    gate.set()


async def done(call):
    return await call if inspect.isawaitable(call) else call


def drain(iterator):
    items = []
    with contextlib.suppress(StopIteration, StopAsyncIteration):
        while True:
            items.append(next(iterator))
    return items


def failed(jobs, job):
    with pytest.raises(mufakat.JobFailedError):
        jobs.result(job)
    return jobs.get(job)


def fail_once(job):
    if job.attempt == 1:
        raise ValueError("no ink")
    return {"printed": job.data}


def is_listed(nodes, name):
    return nodes.ask("bullmq", f"return (await app.queue('{name}').getWorkers()).length") > 0


def test_a_job_fails_once_and_then_completes(cluster, name, work):
    queue = cluster.job_queue(name)
    work(cluster, fail_once)
    added = queue.add("print", 7, attempts=2, backoff={"delay": timedelta(milliseconds=50)})
    assert queue.result(added) == {"printed": 7}
    job = queue.get(added)
    assert job.attempts_made == 2
    assert "in fail_once" in job.stack[0]
    assert job.stack[0].endswith("ValueError: no ink\n")


def test_adding_takes_its_options(cluster, name):
    queue = cluster.job_queue(name)
    added = queue.add("a", None, id="a/b é", delay=timedelta(hours=1), priority=3, group={"id": 7})
    job = queue.get("a/b é")
    assert job.data is None
    assert job.group == "7"
    assert job.priority == 3
    assert round((job.due_at - job.added_at) / timedelta(minutes=1)) == 60
    queue.promote(added)
    assert queue.get(added).state == "waiting"
    assert queue.remove(added)
    assert not queue.remove(added)
    assert queue.remove(queue.add("b", None), let_parent_run=True)
    assert queue.get(added) is None
    first, second = queue.add_many([{"deduplication": {"id": "d", "ttl": timedelta(hours=1)}}] * 2)
    assert first.id == second.id
    assert [first.duplicate, second.duplicate] == [False, True]
    assert queue.add_many([]) == []


@pytest.mark.parametrize(
    ("call", "named"),
    [
        (lambda queue: queue.add("a", {}, atempts=2), "atempts"),
        (lambda queue: queue.add("a", {}, attempts=0), "attempts"),
        (lambda queue: queue.add("a", {}, id="7"), "id"),
        (lambda queue: queue.add("a", {1, 2}), "JSON"),
        (lambda queue: queue.add_many([{"name": "a"}, "b"]), "dict"),
        (lambda queue: queue.add_many([{"name": "a"}, {"delay": -1}]), r"jobs\.1\.delay"),
        (lambda queue: list(queue.search(since=5)), "since"),
        (lambda queue: list(queue.search(field="a")), "value"),
        (lambda queue: queue.set_scheduler("s", cron="never"), "cron"),
        (lambda queue: queue.set_scheduler("s", every=1, end_at=datetime(2001, 1, 1)), "end_at: .* `start_at`"),
        (lambda queue: queue.errors(since=datetime(1971, 1, 1)), "since: must be a datetime"),
        (lambda queue: queue.add_flow("a", {}, {"name": "b"}), "list of dicts"),
        (lambda queue: queue.add_flow("a", {}, [{"children": [{"opts": {}}]}]), "opts"),
        (lambda queue: queue.add_flow("a", {}, [{"on_failure": "x"}]), r"children\.0\.on_failure"),
        (lambda queue: queue.add_flow("a", {}, [], deduplication={"id": "a"}), "deduplication"),
        (lambda queue: queue.add_flow("a", {}, itertools.repeat({})), "at most 1000 jobs"),
        (lambda queue: queue.remove("1", if_version=None), "if_version"),
        (lambda queue: queue.remove_matches(state="failed"), "all"),
        (lambda queue: mufakat.DelayedError("busy"), "delay"),
        (lambda queue: queue.worker(print, limiter={"max": 0}).run(), "limiter"),
        (lambda queue: queue.worker(done), r"mufakat\.aio"),
    ],
)
def test_bad_input_is_named_and_stores_nothing(jobs, call, named):
    with pytest.raises(mufakat.MufakatError, match=f"bad_request.*{named}"):
        call(jobs)
    assert list(jobs.search()) == []


def test_a_wait_for_a_result_ends(cluster, name):
    queue = cluster.job_queue(name)
    with pytest.raises(mufakat.JobPendingError, match="waiting"):
        queue.result(queue.add("a", {}), wait=0.1)
    with pytest.raises(mufakat.MufakatError, match="not_found"):
        queue.result("unknown")


def test_the_outcome_of_a_removed_job_is_found(jobs, other, work):
    work(other, lambda job: 1 / job.data)
    good, bad = (jobs.add("a", number, remove_on_complete=True, remove_on_fail=True) for number in (2, 0))
    eventually(lambda: jobs.get(bad) is None)
    assert jobs.result(good) == 0.5
    with pytest.raises(mufakat.JobFailedError, match="division by zero"):
        jobs.result(bad)


def test_a_search_follows_its_pages(cluster, name):
    queue = cluster.job_queue(name)
    added = queue.add_many({"data": {"n": number, "odd": number % 2 or None}} for number in range(250))
    assert [job.id for job in drain(queue.search())] == [job.id for job in added]
    assert [job.data["n"] for job in drain(queue.search(field="n", value=249))] == [249]
    assert len(drain(queue.search(field="odd", value=None))) == 125
    assert drain(queue.search(since=datetime.now(UTC) + timedelta(days=1))) == []


def test_a_search_drops_the_jobs_that_a_node_repeats(jobs, monkeypatch):
    jobs.add_many([{}, {}])
    call = Client.call

    async def repeat_the_page(client, request):
        is_first = request.fields.pop("after") is None
        return {**await call(client, request), "next": "again" if is_first else None}

    monkeypatch.setattr(Client, "call", repeat_the_page)
    assert [job.id for job in jobs.search()] == ["1", "2"]


def test_a_scheduler_runs_until_it_is_removed(cluster, name, work):
    queue, seen = cluster.job_queue(name), []
    queue.set_scheduler("tick", every=timedelta(milliseconds=100), data=5)
    work(cluster, lambda job: seen.append((job.scheduler, job.data)))
    eventually(lambda: len(seen) >= 3)
    assert set(seen) == {("tick", 5)}
    assert not queue.restart_scheduler("tick")
    assert queue.remove_scheduler("tick")
    assert not queue.remove_scheduler("tick")


def test_a_scheduler_takes_a_zone_object(cluster, name):
    queue = cluster.job_queue(name)
    queue.set_scheduler("daily", cron="0 6 * * *", zone=ZoneInfo("Asia/Jakarta"))
    assert [job.due_at.hour for job in drain(queue.search())] == [23]


def test_errors_steer_the_retry_of_a_job(cluster, jobs, work, caplog):
    # A worker of pytest-xdist crashes when it reports a log with a lone surrogate.
    caplog.set_level("CRITICAL", "mufakat")
    errors = {
        "long": ValueError("é\ud800" * 400_000),
        "final": mufakat.UnrecoverableError("no address"),
        "later": mufakat.RetryLaterError("busy", delay=600),
    }

    def handle(job):
        raise errors[job.name]

    work(cluster, handle)
    later, long, final = (jobs.add(kind, {}, attempts=2) for kind in ("later", "long", "final"))
    assert failed(jobs, long).attempts_made == 2
    assert jobs.get(long).reason.startswith("ValueError: é?")
    assert failed(jobs, final).attempts_made == 1
    assert jobs.get(final).reason == "no address"
    assert jobs.get(later).due_at > datetime.now(UTC) + timedelta(seconds=400)
    jobs.retry(final)
    assert failed(jobs, final).attempts_made == 2


@pytest.mark.parametrize(("size", "cause"), [(None, "set is not JSON"), (800_000, "too large"), (2**21, "too large")])
def test_a_result_that_cannot_be_stored_fails_the_job_for_good(other, jobs, work, size, cause):
    work(other, lambda _: {1} if size is None else "x" * size)
    job = failed(jobs, jobs.add("a", {}, attempts=3))
    assert cause in job.reason
    assert job.attempts_made == 1


def test_a_job_that_python_cannot_parse_fails_alone(other, nodes, jobs, name, work):
    first = jobs.add("a", "}]\\")
    # Python refuses integers of more than 4,300 digits.
    nodes.ask("bullmq", f"await app.queue('{name}').add('a', JSON.rawJSON('1'.repeat(5000)), {{removeOnFail: true}})")
    last = jobs.add("a", {"token": "x"})
    work(other, lambda job: job.data, concurrency=4)
    assert jobs.result(first) == "}]\\"
    assert jobs.result(last) == {"token": "x"}
    eventually(lambda: nodes.ask("bullmq", f"return await app.queue('{name}').getJobState('2')") == "unknown")
    with pytest.raises(mufakat.JobFailedError, match="Python cannot parse"):
        jobs.result(mufakat.AddedJob("2", first.after))


def test_jobs_use_the_clients_serializer(connect, name, work):
    cluster = connect(dumps=lambda value: json.dumps(value, default=float), loads=decode_decimals)
    work(cluster, lambda job: job.data * Decimal(2))
    queue = cluster.job_queue(name)
    assert queue.result(queue.add("a", Decimal("0.1"))) == Decimal("0.2")


def decode_decimals(text):
    return json.loads(text, parse_float=Decimal)


def test_slow_handlers_keep_their_jobs_and_the_worker_claims_no_more(cluster, jobs, work, gate):
    seen = []

    async def handle(job):
        seen.append(job)
        await done(job.log("begun"))
        await done(job.set_progress({"step": 1}))
        await asyncio.to_thread(gate.wait)

    added = jobs.add_many([{}] * 3)
    worker, running = work(cluster, handle, concurrency=2, visibility=4)
    eventually(lambda: jobs.get(added[0]).progress == {"step": 1})
    assert jobs.logs(added[0]) == ["begun"]
    with pytest.raises(mufakat.JobPendingError, match="waiting"):
        jobs.result(added[2], wait=4.5)
    assert [job.held for job in seen] == [True, True]
    worker.stop()
    gate.set()
    running.result(DEADLINE)
    assert [jobs.get(job).state for job in added] == ["completed", "completed", "waiting"]


def test_a_cancellation_reaches_the_handler(cluster, jobs, work):
    seen = []

    def blocking(job):
        seen.append(job)
        eventually(lambda: job.cancelled)
        job.assert_held()

    async def waiting(job):
        seen.append(job)
        await asyncio.sleep(DEADLINE)

    work(cluster, blocking if isinstance(cluster, mufakat.Cluster) else waiting, visibility=4)
    added = jobs.add("a", {}, attempts=3)
    eventually(lambda: seen)
    jobs.cancel(added, "not needed")
    assert failed(jobs, added).reason == "not needed"
    assert len(seen) == 1


def test_a_job_past_its_time_limit_fails(cluster, jobs, work, gate):
    async def hang(job):
        await asyncio.to_thread(gate.wait)

    work(cluster, hang, handler_timeout=0.1)
    assert "job_timeout" in failed(jobs, jobs.add("a", {})).reason


def test_an_add_whose_reply_is_lost_stores_one_job(relayed, relay, jobs, name):
    relay.is_cutting = True
    added = relayed.job_queue(name).add("a", {})
    assert [job.id for job in jobs.search()] == [added.id]


def test_a_claim_whose_reply_is_lost_gets_its_job_again(relayed, relay, jobs, work):
    added = jobs.add("a", {})
    relay.is_cutting = True
    work(relayed, lambda job: job.attempt, visibility=600)
    assert jobs.result(added) == 1


def test_a_claim_is_repeated_after_an_outage_that_outlasts_its_call(connect, relay, jobs, work, caplog, monkeypatch):
    monkeypatch.setattr("mufakat._job_worker.WAIT", 0.1)
    cluster = connect(urls=relay.url, discover=False, timeout=2)
    cluster.request("GET", "/")
    added = jobs.add("a", {})
    relay.flowing.clear()
    work(cluster, lambda job: job.attempt, visibility=600)
    eventually(lambda: "tries again" in caplog.text)
    relay.flowing.set()
    assert jobs.result(added) == 1


@pytest.mark.parametrize("is_answered", [True, False])
def test_a_stop_releases_the_jobs_of_the_last_claim(relayed, relay, jobs, work, is_answered):
    added, seen = jobs.add("a", {}), []
    relay.flowing.clear()
    worker, running = work(relayed, seen.append, visibility=600)
    eventually(lambda: relay.is_holding_back)
    assert jobs.get(added).state == "active"
    relay.is_holding_back = False
    worker.stop()
    # The relay holds back again once the worker has given up the request, and opens another connection.
    eventually(lambda: is_answered or relay.is_holding_back)
    relay.flowing.set()
    running.result(DEADLINE)
    assert seen == []
    assert jobs.get(added).state == "waiting"
    assert jobs.get(added).attempts_made == 0


def test_cancelling_an_asyncio_worker_releases_its_running_jobs(run, jobs, name):
    added = jobs.add("a", {})

    async def main(cluster):
        started = asyncio.Event()
        worker = cluster.job_queue(name).worker(lambda _: started.set() or asyncio.sleep(DEADLINE), visibility=600)
        running = asyncio.create_task(worker.run())
        await started.wait()
        await cancel(running)

    run(main)
    assert jobs.get(added).state == "waiting"
    assert jobs.get(added).attempts_made == 0


def test_a_waiting_claim_does_not_hold_back_the_floor_of_request_ids(other, nodes, name, work, monkeypatch):
    work(other, print)
    eventually(lambda: is_listed(nodes, name))
    sent, call = [], Client.call
    monkeypatch.setattr(Client, "call", lambda client, request: sent.append(request) or call(client, request))
    other.job_queue(f"{name}-other").add("a", {})
    _, sequence, floor = sent[0].fields["request_id"].split(":")
    assert floor == sequence


def test_jobs_fail_once_and_complete_through_a_kill_of_a_node(connect, nodes, name, work):
    leader = nodes.ask("leader")
    cluster = connect(urls=sorted(nodes.urls.values(), key=lambda url: url != nodes.urls[leader]), timeout=DEADLINE)
    queue, runs, added = cluster.job_queue(name), [], []
    work(cluster, lambda job: runs.append((job.data, job.attempt)) or fail_once(job), concurrency=4, visibility=600)
    for number in range(30):
        added.append(queue.add("print", number, attempts=2))
        if number == 15:
            nodes.ask("kill", leader)
    assert [queue.result(job) for job in added] == [{"printed": number} for number in range(30)]
    assert sorted(runs) == [(number, attempt) for number in range(30) for attempt in (1, 2)]


def test_bullmq_receives_the_result_of_a_python_worker(cluster, nodes, name, work):
    work(cluster, fail_once)
    program = f"""const events = app.events("0", "{name}");
        return (await app.queue("{name}").add("print", 7, {{ attempts: 2 }})).waitUntilFinished(events, 60000)"""
    assert nodes.ask("bullmq", program) == {"printed": 7}


def test_a_parent_reads_all_its_childrens_results(cluster, nodes, jobs, name, work):
    async def handle(job):
        return await done(job.children_results()) if job.name == "parent" else job.data

    program = f"""const child = (_, data) => ({{ name: "child", queueName: "{name}", data: data + 1,
            opts: {{ jobId: `c${{data + 1}}` }} }});
        const children = Array.from({{ length: 101 }}, child);
        return (await app.flows().add({{ name: "parent", queueName: "{name}", children }})).job.id"""
    parent = nodes.ask("bullmq", program)
    work(cluster, handle, concurrency=8)
    assert jobs.result(parent) == {f"bull:{name}:c{number}": number for number in range(1, 102)}


def test_a_job_that_gets_a_child_while_it_runs_fails(other, nodes, jobs, name, work):
    def add_child(job):
        parent = json.dumps({"id": job.id, "queue": f"bull:{name}"})
        nodes.ask("bullmq", f"await app.queue('{name}-children').add('child', {{}}, {{ parent: {parent} }})")

    work(other, add_child, visibility=600)
    assert "unfinished children" in failed(jobs, jobs.add("parent", {})).reason


def test_a_custom_backoff_is_replaced_with_a_warning(other, nodes, jobs, name, work, caplog):
    options = "{ attempts: 2, backoff: { type: 'lunar' } }"
    job_id = nodes.ask("bullmq", f"return (await app.queue('{name}').add('a', 7, {options})).id")
    work(other, fail_once, visibility=600)
    assert jobs.result(job_id) == {"printed": 7}
    assert "custom backoff" in caplog.text


def test_the_warnings_of_a_claim_are_logged(other, nodes, name, work, caplog):
    program = f"""const queue = app.queue("{name}");
        queue.opts.settings = {{ repeatStrategy: () => Date.now() }};
        await queue.upsertJobScheduler("moon", {{ pattern: "at full moon" }})"""
    nodes.ask("bullmq", program)
    work(other, lambda _: None)
    eventually(lambda: "repeatStrategy" in caplog.text)


def test_add_reports_a_duplicate(cluster, name):
    queue = cluster.job_queue(name)
    assert queue.add("a", {}, id="a").duplicate is False
    assert queue.add("a", {}, id="a").duplicate is True


def test_a_flow_gives_its_parent_the_outcomes_of_its_children(cluster, name, work):
    async def add_up(job):
        if job.name == "leaf":
            return 10 // job.data
        return sum((await done(job.children_results())).values())

    queue = cluster.job_queue(name)
    leaves = ({"name": "leaf", "data": number, "on_failure": "ignore"} for number in (1, 2, 0))
    flow = queue.add_flow("root", None, [{"name": "branch", "children": leaves}], id="sum")
    work(cluster, add_up)
    assert queue.result(flow) == 15
    (branch,) = queue.children(flow)
    assert branch == mufakat.JobChild(f"bull:{name}", flow.ids[1], 15, None)
    assert queue.get(branch.id).parent == (f"bull:{name}", "sum")
    assert "ZeroDivisionError" in queue.children(branch.id, kind="ignored")[0].reason
    assert queue.add_flow("root", None, [{}], id="sum").duplicate


def test_a_handler_puts_its_job_back_without_spending_an_attempt(cluster, jobs, work, caplog):
    delays = [0, timedelta(hours=1)]

    def put_back(job):
        if delays:
            raise mufakat.DelayedError(delays.pop(0))
        return job.attempt

    added = jobs.add("a", {})
    work(cluster, put_back)
    eventually(lambda: jobs.get(added).state == "delayed")
    job = jobs.get(added)
    assert round((job.due_at - job.added_at) / timedelta(hours=1)) == 1
    jobs.promote(added)
    assert jobs.result(added) == 1
    assert "has failed" not in caplog.text


def test_a_time_beyond_the_year_9999_is_read_as_its_last_day(other, nodes, jobs, name, work):
    nodes.ask(
        "bullmq",
        f"""const queue = app.queue('{name}');
        await queue.add('late', {{}}, {{ delay: Number.MAX_SAFE_INTEGER }});
        await queue.add('odd', {{}}, {{ timestamp: 1e15 }});
        await queue.upsertJobScheduler('s', {{ every: 1e15, startDate: 1e15 }});""",
    )
    assert next(jobs.search(name="late")).due_at == datetime(9999, 12, 31, tzinfo=UTC)
    assert jobs.get("1").due_at.astimezone(ZoneInfo("Pacific/Kiritimati")).year == 9999
    assert jobs.schedulers()[0].next_at.year == 9999
    work(other, lambda job: job.added_at.year)
    assert jobs.result("2") == 9999


def test_data_is_edited_unless_the_job_has_changed(cluster, name):
    queue = cluster.job_queue(name)
    seen = queue.get(queue.add("a", 1))
    queue.set_data(seen, None, if_version=seen.version)
    assert queue.get(seen).data is None
    with pytest.raises(mufakat.VersionMismatchError):
        queue.remove(seen, if_version=seen.version)
    queue.log(seen, "edited")
    assert queue.logs(seen) == ["edited"]


def test_a_queue_is_counted_and_paused(cluster, operated, name):
    operated.add("a", {})
    operated.pause()
    assert operated.stats().paused
    operated.resume()
    (listed,) = cluster.job_queues(prefix=f"bull:{name}")
    assert not listed.paused
    assert listed.waiting == 1
    assert all(step.at <= datetime.now(UTC) for step in operated.history(range="hour"))


def test_schedulers_are_listed(cluster, name):
    queue = cluster.job_queue(name)
    start = datetime(2100, 1, 1, tzinfo=UTC)
    assert queue.set_scheduler("s", every=1.5, start_at=start, data=[7]) == start
    assert queue.schedulers() == [mufakat.JobScheduler("s", "job", [7], None, None, 1.5, None, start, None, 1, start)]


def test_failures_are_counted_and_retried_by_their_error(other, operated, jobs, work):
    def fail(job):
        raise mufakat.UnrecoverableError(job.data)

    added = jobs.add_many({"data": reason} for reason in ("refused", "timeout", "timeout"))
    work(other, fail)
    failed(jobs, added[-1])
    operated.pause()
    assert [(group.error, group.count) for group in operated.errors()] == [("timeout", 2), ("refused", 1)]
    assert operated.retry_matches(error_group="timeout").count == 2
    assert operated.stats().failed == 1


def test_a_bulk_removal_spares_what_has_arrived_since_its_dry_run(operated, jobs):
    for size in (1000, 200):
        jobs.add_many([{"name": "a"}] * size)
    counted = operated.remove_matches(name="a", dry_run=True)
    late = jobs.add("a", {})
    assert operated.remove_matches(name="a", after=counted.start).count == counted.count == 1200
    assert [job.id for job in jobs.search()] == [late.id]


def test_a_job_is_found_in_its_own_queue(other, name):
    own, wrong = other.job_queue(name), other.job_queue(f"{name}-2")
    wrong.add("wrong", {}, id="a")
    added = own.add("own", {}, id="a")
    assert [wrong.get(job).name for job in (added, own.get("a"), *own.search())] == ["own"] * 3
    assert wrong.remove(added)
    assert own.get("a") is None
    assert wrong.get("a").name == "wrong"
