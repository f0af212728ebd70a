import asyncio
import enum
import random
import time
from datetime import UTC, datetime
from unittest import mock

import pytest

import mufakat
from support import DEADLINE, eventually, holders

NOON = datetime(2026, 12, 26, 12, tzinfo=UTC)


@pytest.fixture
def clock(monkeypatch):
    """The times that `once` reads next, in seconds after noon. The last one stays."""
    times = [0]
    monkeypatch.setattr("mufakat._once.time", lambda: NOON.timestamp() + (times.pop(0) if times[1:] else times[0]))
    return times


def test_one_of_many_claims_wins_and_closing_does_not_free_it(cluster, other, nodes, name, background):
    def claim():
        random.seed(7)
        return cluster.claim(name, keep=60)

    assert sorted(future.result(DEADLINE) for future in [background(claim) for _ in range(8)]) == [False] * 7 + [True]
    cluster.close()
    assert not other.claim(name, keep=60)
    assert nodes.ask("javascript", f"cluster.claim('{name}', {{ keepMs: 1000 }})") is False


def test_a_claim_can_be_won_again_only_after_its_time(cluster, name):
    start = time.monotonic()
    assert cluster.claim(name, keep=4)
    eventually(lambda: cluster.claim(name, keep=60))
    assert time.monotonic() - start > 3.7


def test_a_claim_whose_reply_is_lost_is_still_won(relayed, relay, name):
    relay.is_cutting = True
    assert relayed.claim(name, keep=60)
    assert not relay.is_cutting


def test_a_failed_claim_is_given_back(connect, relay, other, name, background):
    cluster = connect(urls=relay.url, discover=False, timeout=5)
    cluster.request("GET", "/")
    relay.flowing.clear()
    claiming = background(cluster.claim, name, keep=600)
    eventually(lambda: holders(other, name))
    assert claiming.exception(DEADLINE).code == "outcome_unknown"
    relay.flowing.set()
    eventually(lambda: holders(other, name) == [])


def test_a_job_may_name_a_type_that_only_the_type_checker_imports(other, name):
    @other.once(name, every=3600, ignore="amount")
    def report(amount: Decimal = 1):  # noqa: F821
        return amount

    assert report() == 1


def test_a_job_runs_once_in_each_period(other, name, clock):
    job = other.once(name, every=3600)(lambda: mufakat.current_period().hour)
    results = []
    for clock[0] in [-3, 0, 1800, 3594, 3596, 3600]:
        results.append(job())
    assert results == [12, None, None, None, 13, None]


def test_a_job_that_has_failed_does_not_run_again(other, name, clock):
    job = other.once(name, every=60)(lambda: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        job()
    assert job() is None


@pytest.mark.parametrize(("every", "times"), [(60, [0, 200]), (86_400, [43_190])])
def test_a_call_that_comes_after_the_first_claim_may_have_expired_skips_the_job(other, name, clock, every, times):
    clock[:] = times
    assert other.once(name, every=every)(lambda: "ran")() is None


def test_arguments_in_the_name_keep_jobs_apart(other, name, clock):
    @other.once(name + ":{tenant}", every=60)
    def sync(tenant="a"):
        return tenant

    assert [sync(), sync("b"), sync(tenant="a"), sync.__name__] == ["a", "b", None, "sync"]
    with pytest.raises(mufakat.MufakatError, match="could differ between processes"):
        sync(object())
    with pytest.raises(mufakat.MufakatError, match="no such parameter"):
        other.once("{user}", every=60)(sync)


@pytest.mark.parametrize(
    "job", [lambda tenant: 1, lambda tenant=1: 1, lambda *tenant: 1, lambda **tenant: 1, lambda self, tenant: 1]
)
def test_a_parameter_that_the_name_omits_is_refused(other, job):
    with pytest.raises(mufakat.MufakatError, match="omits the parameter tenant"):
        other.once("invoice", every=3600)(job)


def test_calls_that_differ_only_in_self_or_an_ignored_parameter_count_as_one(other, name, clock):
    job = other.once(name + ":{tenant.real}", every=60, ignore=["database"])(lambda self, tenant, database: tenant)
    assert [job("a", 1, "a"), job("b", 1, "b"), job("a", 2, "a")] == [1, None, 2]


def test_ignoring_a_parameter_that_the_job_lacks_is_refused(other):
    with pytest.raises(mufakat.MufakatError, match="no such parameter"):
        other.once("invoice", every=60, ignore="tenant")(lambda: 1)


@pytest.mark.parametrize(
    "call",
    [
        lambda cluster: cluster.claim("a", keep=1),
        lambda cluster: cluster.try_lock("a"),
        lambda cluster: cluster.lock("a"),
        lambda cluster: cluster.rate_limit("a", limit=1, window=1).take("a"),
    ],
)
def test_a_condition_that_lacks_its_await_raises(run, call):
    async def main(cluster):
        with pytest.raises(mufakat.MufakatError, match="await"):
            bool(call(cluster))

    run(main)


def test_a_claim_is_still_a_coroutine_for_tasks_and_mocks(run, name):
    async def main(cluster):
        return await asyncio.create_task(cluster.claim(name, keep=1))

    assert run(main) is True
    assert asyncio.run(mock.create_autospec(mufakat.aio.Cluster, instance=True).claim("a", keep=1))


def test_an_async_job_needs_the_async_client(nodes, other, name, clock):
    async def job():
        await asyncio.sleep(0)
        return mufakat.current_period()

    async def main():
        async with mufakat.aio.connect(**nodes.options()) as cluster:
            wrapped = cluster.once(name, every=60)(job)
            return [await wrapped(), await wrapped()]

    assert asyncio.run(main()) == [NOON, None]
    with pytest.raises(mufakat.MufakatError, match=r"mufakat\.aio"):
        other.once(name, every=60)(job)


def test_a_claim_that_takes_longer_than_its_time_is_not_won(relayed, relay, other, name, background):
    relay.flowing.clear()
    slow = background(relayed.claim, name, keep=0.3)
    eventually(lambda: relay.is_holding_back)
    eventually(lambda: other.claim(name, keep=60))
    relay.flowing.set()
    assert slow.exception(DEADLINE) is not None or slow.result() is False


@pytest.mark.parametrize(("kind", "value"), [(int, 7), (str, "tea")])
def test_an_enum_s_member_in_the_name_counts_as_its_value(other, name, clock, kind, value):
    member = enum.Enum("Shop", {"TEA": value}, type=kind).TEA
    job = other.once(name + ":{shop}", every=60)(lambda shop: "ran")
    assert [job(member), job(value), job(member)] == ["ran", None, None]


def test_a_member_of_a_plain_enum_keeps_its_name(other, name, clock):
    region, tier = enum.Enum("Region", "EU"), enum.Enum("Tier", "GOLD")
    job = other.once(name + ":{group}", every=60)(lambda group: "ran")
    assert [job(region.EU), job(tier.GOLD), job("Region.EU")] == ["ran", "ran", None]
