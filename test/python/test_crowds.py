"""Many callers in one process share loads, lines and sockets."""

import asyncio
import sys
import threading

import pytest

import mufakat
from mufakat._cache import Store
from mufakat._caller import Caller
from mufakat._descriptors import read_budget
from mufakat._flights import Flight
from mufakat._hold import Hold
from mufakat._lines import Lines
from mufakat._routes import ACK
from mufakat._waiting import Signal
from support import DEADLINE, ROOT, Program, cancel, free_port, holders, stats, until, waiters


@pytest.mark.parametrize("kind", ["threads", "asyncio", "gevent"])
def test_2000_callers_of_a_key_and_400_of_a_lock_fit_into_256_descriptors(nodes, stack, name, kind):
    program = Program([sys.executable, ROOT / "test/python/crowd.py", kind, name], nodes.variables())
    stack.callback(program.close)
    assert program.process.wait(4 * DEADLINE) == 0, program.output
    assert all("sockets for waits" in line for line in program.output.splitlines()), program.output


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
def test_a_process_without_descriptors_is_told_so_and_keeps_its_lock(python, other, name, host):
    program = python(f"""
        import contextlib, resource
        resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256))
        urls = os.environ["MUFAKAT_URL"].replace("127.0.0.1", "{host}")
        cluster, unconnected = mufakat.connect(urls), mufakat.connect(urls, timeout=1)
        with cluster.lock(NAME, ttl=5):
            with contextlib.suppress(OSError):
                while True:
                    os.dup(0)
            assert cluster.try_lock(NAME, wait=5) is None
            assert cluster.lock(NAME + "-free", wait=None).release()
            try:
                unconnected.lock(NAME, wait=0)
            except mufakat.MufakatError as error:
                print(error)
    """)
    code, output = program.ended()
    assert (code, "no_connection: This process has run out of file descriptors" in output) == (0, True), output
    assert holders(other, name) == []


async def token(cluster, name, **options):
    async with cluster.lock(name, **{"wait": None, **options}) as lock:
        return lock.fencing_token


@pytest.fixture
def narrow_line(monkeypatch):
    """Makes two callers of a lock a crowd."""
    monkeypatch.setattr("mufakat._nodes.read_budget", lambda: read_budget()._replace(crowds=1))


def test_callers_go_before_a_later_one_of_another_process(run, other, name, background):
    async def main(cluster):
        async with cluster.lock(name):
            earlier = asyncio.gather(*(token(cluster, name) for _ in range(10)))
            await until(lambda: len(waiters(other, name)) == 10)
            later = background(other.lock, name, wait=None)
            await until(lambda: len(waiters(other, name)) == 11)
        assert max(await earlier) < later.result(DEADLINE).fencing_token

    run(main)


def test_crowds_on_a_few_locks_leave_sockets_for_another(run, other, name, monkeypatch, caplog):
    async def main(cluster):
        names = [f"{name}-{number}" for number in range(4)]
        for each in [*names, name]:
            other.lock(each)
        crowds = asyncio.gather(*(token(cluster, each) for each in names * 30))
        await until(lambda: all(waiters(other, each) for each in names))
        few = asyncio.gather(token(cluster, name), token(cluster, name))
        await until(lambda: len(waiters(other, name)) == 2)
        assert "sockets for waits" not in caplog.text
        assert sum(len(waiters(other, each)) for each in names) <= 20
        await cancel(asyncio.gather(crowds, few))

    monkeypatch.setattr("mufakat._nodes.read_budget", lambda: read_budget()._replace(waits=32, turns=16, crowds=16))
    run(main)


def test_a_wait_that_ends_behind_a_crowd_names_the_limit(run, other, name, monkeypatch):
    async def main(cluster):
        async def refused(wait):
            with pytest.raises(mufakat.LockHeldError) as raised:
                await cluster.lock(name, wait=wait)
            return str(raised.value)

        other.lock(name)
        assert "ulimit" not in await refused(0.1)
        first = asyncio.ensure_future(token(cluster, name))
        await until(lambda: waiters(other, name))
        assert "ulimit -n" in await refused(0.1)
        await cancel(first)

    monkeypatch.setattr("mufakat._nodes.read_budget", lambda: read_budget()._replace(crowds=1))
    run(main)


def test_a_slow_release_is_not_overtaken_by_its_own_repetition(other, name, monkeypatch):
    send, repeated, calls = Hold._send_release, Signal(), []

    async def first_is_slow(hold, waiter):
        calls.append(hold)
        if threading.current_thread() is threading.main_thread():
            await waiter.wait(repeated, 0.5)
        try:
            return await send(hold, waiter)
        finally:
            repeated.set()

    monkeypatch.setattr("mufakat._hold.limits.WAITER_GRACE_MS", 1)
    monkeypatch.setattr(Hold, "_send_release", first_is_slow)
    with other.lock(name) as lock:
        # A wait that was handed over to a second request leaves one attempt without an answer.
        lock._twin._hold._unanswered = 1
    asyncio.run(until(lambda: len(calls) == 2))


def test_waits_without_a_socket_of_their_own_take_turns_in_the_queue(run, other, name, monkeypatch):
    async def main(cluster):
        waits = []
        for each in (f"{name}-{number}" for number in range(4)):
            other.lock(each)
            waits.append(asyncio.create_task(token(cluster, each)))
            await until(lambda each=each: waiters(other, each))
        await cancel(asyncio.gather(*waits))

    monkeypatch.setattr("mufakat._nodes.read_budget", lambda: read_budget()._replace(waits=1, turns=1))
    monkeypatch.setattr("mufakat._caller.TURN", 0.5)
    run(main)


@pytest.mark.usefixtures("narrow_line")
def test_a_line_keeps_its_order_and_lets_another_process_in(run, other, name, background):
    def foreign_token():
        with other.lock(name, wait=None) as lock:
            return lock.fencing_token

    async def main(cluster):
        async with cluster.lock(name):
            line = [asyncio.create_task(token(cluster, name)) for _ in range(20)]
            await until(lambda: waiters(other, name))
            foreign = background(foreign_token)
            await until(lambda: len(waiters(other, name)) >= 2)
            await cancel(line.pop(5))
            with pytest.raises(mufakat.LockHeldError) as refusal:
                await token(cluster, name, wait=0.1)
            assert refusal.value.details["holders"]
        first, *rest = await asyncio.gather(*line)
        return [first, foreign.result(DEADLINE), *rest]

    tokens = run(main)
    assert tokens == sorted(tokens)


@pytest.mark.usefixtures("narrow_line")
def test_the_newest_caller_goes_next_after_two_have_given_up(run, other, name):
    async def main(cluster):
        async with cluster.lock(name):
            line = [asyncio.create_task(token(cluster, name)) for _ in range(5)]
            await until(lambda: waiters(other, name))
            for _ in range(2):
                await cancel(line.pop(0))
        return await asyncio.gather(*line)

    third, fourth, newest = run(main)
    assert newest < third < fourth


def test_all_readers_of_a_line_hold_the_lock_together(run, other, name):
    async def main(cluster):
        async with cluster.lock(name):
            readers = asyncio.gather(*(cluster.lock(name, shared=True, wait=DEADLINE) for _ in range(100)))
            await until(lambda: waiters(other, name))
        assert len({lock.fencing_token for lock in await readers}) == 1

    run(main)


def test_an_interrupt_while_a_caller_leaves_does_not_block_its_line(other, name, background, monkeypatch):
    leave = Lines.leave

    def interrupted(lines, key, *rest, **named):
        if key != (name, None):
            return leave(lines, key, *rest, **named)
        monkeypatch.undo()
        raise KeyboardInterrupt

    nodes = other._twin._client.keeper.caller.nodes
    nodes.budget = nodes.budget._replace(crowds=1)
    monkeypatch.setattr(Lines, "leave", interrupted)
    with pytest.raises(KeyboardInterrupt):
        other.lock(name)
    assert background(other.lock, name, wait=None).result(DEADLINE).release()


def test_a_blocked_event_loop_does_not_hold_up_another(run, other, name, background):
    other.cache().set(name, 1)

    async def main(cluster):
        cache = cluster.cache()
        stuck = asyncio.gather(cache.get_or_load(name, list), *(cache.get(name) for _ in range(100)))
        await asyncio.sleep(0)
        assert background(asyncio.run, cache.get_or_load(name, list, wait=None)).result(DEADLINE) == 1
        await cancel(stuck)

    run(main)


def test_closing_ends_the_waits_in_a_line_and_for_a_load(run, name):
    async def main(cluster):
        await cluster.lock(name)
        loading = asyncio.Event()
        loader, *rest = (
            asyncio.create_task(cluster.cache().get_or_load(name, lambda: loading.set() or asyncio.sleep(600)))
            for _ in range(5)
        )
        waiting = asyncio.gather(*rest, *(token(cluster, name) for _ in range(5)), return_exceptions=True)
        await loading.wait()
        await cluster.close()
        assert {error.code for error in await waiting} == {"closed"}
        await cancel(loader)

    run(main)


@pytest.mark.parametrize("ending", [asyncio.CancelledError, KeyError])
def test_a_follower_takes_over_a_load_and_each_gets_its_own_copy(run, name, ending):
    loads = []

    async def load():
        loads.append(1)
        if len(loads) == 1:
            raise ending
        return []

    async def main(cluster):
        return await asyncio.gather(
            *(cluster.cache().get_or_load(name, load) for _ in range(9)), return_exceptions=True
        )

    first, *rest = run(main)
    assert (type(first), rest, len(set(map(id, rest))), len(loads)) == (ending, [[]] * 8, 8, 2)


def test_a_caller_after_a_delete_does_not_wait_for_the_older_load(other, name, background, stack):
    cache, loading, may_end = other.cache(), threading.Event(), threading.Event()
    stack.callback(may_end.set)
    background(cache.get_or_load, name, lambda: loading.set() or may_end.wait())
    assert loading.wait(DEADLINE)
    cache.delete(name)
    assert background(cache.get_or_load, name, lambda: "new", wait=None).result(DEADLINE) == "new"


def test_a_caller_after_a_delete_does_not_take_an_older_read(run, relay, other, name):
    other.cache().set(name, "old")

    async def main(cluster):
        await cluster.request("GET", "/")
        relay.flowing.clear()
        early = asyncio.create_task(cluster.cache().get_or_load(name, lambda: "new"))
        await until(lambda: relay.is_holding_back)
        other.cache().delete(name)
        late = asyncio.create_task(cluster.cache().get_or_load(name, lambda: "new"))
        await asyncio.sleep(0)
        relay.flowing.set()
        await early
        return await late

    assert run(main, urls=relay.url, discover=False) == "new"


def test_no_caller_in_a_crowd_gets_a_value_from_before_an_invalidation(cluster, other, name, background):
    stored = confirmed = 0
    pages = cluster.cache_namespace(name)

    def load():
        seen = stored
        other.request("GET", "/")
        return seen

    def read():
        while (least := confirmed) < 30:
            assert pages.get_or_load("a", load, tags="x") >= least

    readers = [background(read) for _ in range(12)]
    while confirmed < 30:
        stored += 1
        other.cache_namespace(name).invalidate("x")
        confirmed = stored
    for reader in readers:
        reader.result(DEADLINE)


def crowd(count, cache, key, loader):
    return asyncio.gather(*(cache.get_or_load(key, loader, wait=None) for _ in range(count)), return_exceptions=True)


@pytest.fixture
def cache_waits(monkeypatch):
    """The `wait` of each request that a cache has begun."""
    waits, call = [], Store.call
    monkeypatch.setattr(
        Store, "call", lambda store, route, fields, wait=0: waits.append(wait) or call(store, route, fields, wait)
    )
    return waits


def test_followers_in_an_outage_share_the_next_load(run, name, monkeypatch):
    monkeypatch.setattr("mufakat._flights.LOAD_GRACE", DEADLINE)

    async def main(cluster):
        for cache in (cluster.cache(fail_open=True), cluster.cache_namespace(name, fail_open=True)):
            await cache.get(name)
            loads = iter(range(400))
            assert await crowd(400, cache, name, lambda loads=loads: asyncio.sleep(0, next(loads))) == [0] + [1] * 399

    run(main, urls=f"https://127.0.0.1:{free_port()}")


def test_followers_share_the_first_failure_of_the_cluster(run, name, cache_waits):
    errors = run(
        lambda cluster: crowd(9, cluster.cache(), name, list), urls=f"https://127.0.0.1:{free_port()}", timeout=1
    )
    assert ({error.code for error in errors}, len(cache_waits), len(set(map(id, errors)))) == ({"no_connection"}, 1, 9)


@pytest.mark.parametrize("kind", ["cache", "namespace"])
@pytest.mark.parametrize("make", [PermissionError, lambda text: mufakat.MufakatError("forbidden", text)])
def test_no_caller_gets_another_caller_s_error(run, name, kind, make):
    raised = {}

    def load(user):
        raise raised.setdefault(user, make(f"403 for token-of-{user}"))

    def main(cluster):
        cache = cluster.cache() if kind == "cache" else cluster.cache_namespace(name)
        calls = (cache.get_or_load(name, lambda user=user: load(user)) for user in range(9))
        return asyncio.gather(*calls, return_exceptions=True)

    others = [error for user, error in enumerate(run(main)) if error is not raised.get(user)]
    assert len(raised) == 2
    assert {(getattr(error, "code", None), error.__cause__, error.__context__) for error in others} == {
        ("load_failed", None, None)
    }
    assert "token-of" not in str(others)


def test_followers_load_again_after_a_first_failure_that_follows_a_wait(run, other, name, cache_waits):
    other.request("POST", f"/cache-fill/{name}", {"lease": DEADLINE})
    divisors = iter(range(9))

    async def main(cluster):
        callers = crowd(9, cluster.cache(), name, lambda: 7 // next(divisors))
        await until(lambda: any(cache_waits))
        other.cache().delete(name)
        return await callers

    first, *rest = run(main)
    assert (type(first), rest) == (ZeroDivisionError, [7] * 8)


@pytest.mark.parametrize("change", ["delete", "set", "outage"])
def test_followers_get_past_a_loader_that_hangs(run, other, name, change):
    async def main(cluster):
        cache, loading = cluster.cache(fail_open=change == "outage"), asyncio.Event()
        leader = asyncio.create_task(cache.get_or_load(name, lambda: loading.set() or asyncio.Event().wait()))
        followers = crowd(8, cache, name, lambda: "loaded")
        await loading.wait()
        if change == "set":
            other.cache().set(name, "set")
        elif change == "delete":
            other.cache().delete(name)
        assert await asyncio.wait_for(followers, DEADLINE) == ["set" if change == "set" else "loaded"] * 8
        await cancel(leader)

    run(main, **({"urls": f"https://127.0.0.1:{free_port()}"} if change == "outage" else {}))


@pytest.mark.parametrize(
    ("code", "period", "are_all_sent"),
    [
        (None, 1, True),
        ("absent", 1, True),
        ("no_leader", 1, False),
        ("no_leader", 2, False),
        ("no_leader", 100, True),
        ("disk_full", 2, True),
    ],
)
def test_a_burst_keeps_waiting_for_turns_while_the_cluster_answers(run, name, monkeypatch, code, period, are_all_sent):
    sent, timeouts = [], []

    async def send(_caller, _waiter, call):
        await asyncio.sleep(0)
        sent.append(call)
        if code and len(sent) % period == 0:
            timeouts.append(15 if code == "no_leader" else 0)
            raise mufakat.MufakatError(code, "The node has refused.", retryable=code != "absent")
        return {"data": 1, "version": "1"}

    monkeypatch.setattr(Caller, "_send", send)
    # Each request takes a second, and the waiters look at that clock constantly.
    monkeypatch.setattr("mufakat._lines.monotonic", lambda: len(sent))
    monkeypatch.setattr("mufakat._caller.monotonic", lambda: sum(timeouts))
    monkeypatch.setattr("mufakat._lines.RECHECK", 0)
    run(lambda cluster: asyncio.gather(*(cluster.cache().get(name) for _ in range(500)), return_exceptions=True))
    assert (len(sent) == 500) == are_all_sent


def test_the_stuck_acks_of_one_queue_do_not_delay_those_of_another(run, other, name, monkeypatch):
    send, stuck, may_end = Caller._send, [], asyncio.Event()

    async def stall(caller, waiter, call):
        if call.route is ACK and len(stuck) < 2:
            stuck.append(call)
            await may_end.wait()
        return await send(caller, waiter, call)

    async def main(cluster):
        workers = [cluster.queue(queue).worker(lambda _: None, concurrency=3) for queue in (f"{name}-stuck", name)]
        running = asyncio.gather(*(worker.run() for worker in workers))
        try:
            for message in range(3):
                await cluster.queue(f"{name}-stuck").publish(message)
            await until(lambda: len(stuck) == 2)
            await cluster.queue(name).publish(1)
            await until(lambda: stats(other, name)["acked"] == 1)
            assert stats(other, f"{name}-stuck")["acked"] == 0
        finally:
            may_end.set()
            await cancel(running)

    # Each ack takes a request of its own.
    monkeypatch.delattr("mufakat._message_worker.MessageWorker._settle")
    monkeypatch.setattr("mufakat._batches.fits", lambda *_: False)
    monkeypatch.setattr(Caller, "_send", stall)
    monkeypatch.setattr("mufakat._nodes.read_budget", lambda: read_budget()._replace(calls=2))
    run(main)


def test_each_running_loader_doubles_the_wait_for_the_next(run, name, monkeypatch):
    starts, begin_loading = [0], Flight.begin_loading

    def skip_patience(flight):
        begin_loading(flight)
        if len(starts) < 5:
            starts.append(flight.overdue_at)

    async def main(cluster):
        callers = crowd(9, cluster.cache(fail_open=True), name, asyncio.Event().wait)
        await until(lambda: len(starts) == 5)
        await cancel(callers)

    monkeypatch.setattr("mufakat._flights.monotonic", lambda: starts[-1])
    monkeypatch.setattr(Flight, "begin_loading", skip_patience)
    run(main, urls=f"https://127.0.0.1:{free_port()}")
    assert starts == [0, 1, 3, 7, 15]
