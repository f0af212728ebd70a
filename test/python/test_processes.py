"""Fork, the GIL, signals and the end of the interpreter, each in a program of its own."""

import signal
import sys
import textwrap

import pytest

from support import Program, eventually, holders, stats, waiters

# A fork beside threads prints a warning.
QUIET = "import warnings; warnings.simplefilter('ignore', DeprecationWarning)"
FORKS = {"os": "os.fork()", "without the client's hook, as in uWSGI": "mufakat._client._keepers.clear() or os.fork()"}


@pytest.mark.parametrize("fork", FORKS)
def test_a_child_neither_holds_nor_releases_its_parent_s_lock(python, other, name, fork):
    program = python(f"""
        {QUIET}
        cluster = mufakat.connect()
        cluster.queue(NAME).publish("before")
        with cluster.lock(NAME, on_lost=print) as lock:
            if (child := {FORKS[fork]}) == 0:
                print("child:", lock.held, lock.release(), cluster.try_lock(NAME))
                cluster.queue(NAME).publish("child")
                with cluster.lock(NAME + "-own", ttl=5) as own:
                    print("renews its own:", not own.wait_lost(5))
                sys.exit()
            os.waitpid(child, 0)
            cluster.queue(NAME).publish("parent")
            print("parent:", lock.held)
            input()
    """)
    program.prints("parent")
    assert len(holders(other, name)) == 1
    program.proceed()
    assert program.ended() == (0, "child: False False None\nrenews its own: True\nparent: True\n")
    assert stats(other, name)["published"] == 3


@pytest.mark.parametrize("prelude", ["", "from gevent import monkey; monkey.patch_all()"], ids=["threads", "gevent"])
def test_a_child_keeps_nothing_of_a_dead_parent_alive(python, other, name, prelude):
    with other.lock(name + "-busy"):
        program = python(f"""
            {QUIET}
            {prelude}
            cluster = mufakat.connect()
            lock = cluster.lock(NAME, ttl=5)
            threading.Thread(target=lambda: cluster.lock(NAME + "-busy", wait=None), daemon=True).start()
            while not cluster.request("GET", f"/lock/{{NAME}}-busy")["queue"]:
                pass
            print("renews:", not lock.wait_lost(5))
            if os.fork() == 0:
                time.sleep(600)
            os._exit(0)
        """)
        assert program.process.wait(60) == 0
        assert "renews: True" in program.output
        eventually(lambda: holders(other, name) == [])
        eventually(lambda: waiters(other, name + "-busy") == [], deadline=30)


def test_a_call_that_holds_the_gil_loses_the_lock_and_says_so(python):
    program = python("""
        import ctypes
        with mufakat.connect().lock(NAME, ttl=6) as lock:
            ctypes.PyDLL(None).sleep(6)
            lock.assert_held()
            print("wrote")
    """)
    code, output = program.ended()
    assert (code, "wrote" in output) == (1, False)
    assert "was not renewed in time: this process was paused, or held the GIL" in output.splitlines()[-1]


def test_busy_threads_and_a_blocked_event_loop_keep_the_lock(python):
    program = python("""
        def spin(end):
            while time.monotonic() < end:
                pass

        async def main():
            async with mufakat.aio.connect().lock(NAME, ttl=5) as lock:
                end = time.monotonic() + 6
                for _ in range(3):
                    threading.Thread(target=spin, args=[end]).start()
                spin(end)
                print(lock.held)

        asyncio.run(main())
    """)
    assert program.ended() == (0, "True\n")


PROGRAMS = {
    "blocking": """
        with mufakat.connect().lock(NAME, wait=None, ttl=600):
            print("holding")
            time.sleep(600)
    """,
    "asyncio": """
        async def main():
            async with mufakat.aio.connect().lock(NAME, wait=None, ttl=600):
                print("holding")
                await asyncio.sleep(600)
        asyncio.run(main())
    """,
}


@pytest.mark.parametrize("kind", PROGRAMS)
def test_ctrl_c_ends_a_wait_and_a_hold(python, other, name, kind):
    holder = python(PROGRAMS[kind])
    holder.prints("holding")
    waiter = python(PROGRAMS[kind])
    eventually(lambda: waiters(other, name))
    for program in (waiter, holder):
        program.process.send_signal(signal.SIGINT)
        code, output = program.ended()
        assert (code, output.splitlines()[-1]) == (-signal.SIGINT, "KeyboardInterrupt")
    assert holders(other, name) == []


def test_the_end_of_the_interpreter_releases_what_no_thread_uses(python, other, name):
    program = python("""
        cluster = mufakat.connect()
        started = threading.Barrier(3)

        def work(name, pause):
            try:
                with cluster.lock(name, ttl=600) as lock:
                    started.wait()
                    pause(lock)
            except mufakat.LockLostError:
                pass

        for end, pause in [("-listens", mufakat.Lock.wait_lost), ("-runs", lambda _: time.sleep(600))]:
            threading.Thread(target=work, args=[NAME + end, pause], daemon=True).start()
        started.wait()
        cluster.lock(NAME, ttl=600)
        asyncio.run(asyncio.wait_for(mufakat.aio.connect().lock(NAME + "-async", ttl=600), 60))
    """)
    assert program.ended() == (0, "")
    assert [len(holders(other, name + end)) for end in ["", "-async", "-listens", "-runs"]] == [0, 0, 0, 1]


def test_a_thread_that_outlives_the_main_thread_keeps_its_lock(python):
    program = python("""
        def work():
            threading.main_thread().join()
            print(lock.wait_lost(5), lock.release())

        lock = mufakat.connect().lock(NAME, ttl=5)
        threading.Thread(target=work).start()
    """)
    assert program.ended() == (0, "False True\n")


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_lets_a_worker_finish_its_message(python, other, name, number):
    program = python("""
        worker = mufakat.connect().queue(NAME).worker(lambda job: input("working\\n"))
        signal.signal(signal.SIGTERM, lambda *_: worker.stop() or print("stopping"))
        try:
            worker.run()
        except KeyboardInterrupt:
            pass
    """)
    for message in range(2):
        other.queue(name).publish(message)
    program.prints("working")
    program.process.send_signal(number)
    eventually(lambda: other.request("GET", f"/queue/{name}/workers")["workers"][0]["stopping"])
    program.proceed()
    assert program.ended()[0] == 0
    counts = stats(other, name)
    assert (counts["acked"], counts["ready"], counts["in_flight"]) == (1, 1, 0)


def test_ctrl_c_returns_the_messages_of_an_asyncio_worker(python, other, name):
    program = python("""
        async def handle(job):
            print("working")
            await asyncio.sleep(600)

        asyncio.run(mufakat.aio.connect().queue(NAME).worker(handle, concurrency=3, visibility=600).run())
    """)
    for message in range(2):
        other.queue(name).publish(message)
    program.prints("working\nworking")
    program.process.send_signal(signal.SIGINT)
    assert program.ended()[0] == -signal.SIGINT
    counts = stats(other, name)
    assert (counts["ready"], counts["nacked"]) == (2, 0)


def test_the_end_of_the_interpreter_lets_a_short_handler_finish(python, other, name):
    other.queue(name).publish(1)
    program = python("""
        mufakat._client.CLOSE_TIMEOUT = 30
        started = threading.Event()
        worker = mufakat.connect().queue(NAME).worker(lambda job: started.set() or time.sleep(0.1))
        threading.Thread(target=worker.run, daemon=True).start()
        started.wait()
    """)
    assert program.ended() == (0, "")
    assert stats(other, name)["acked"] == 1


def test_the_threads_of_a_child_share_one_client(python):
    program = python("""
        cluster, locks, together = mufakat.connect(), [], threading.Barrier(4)

        def lock(number):
            together.wait()
            locks.append(cluster.lock(f"{NAME}-{number}"))

        if os.fork() == 0:
            # This makes the threads meet while the client renews itself.
            mufakat._settings.Settings.process_name = lambda _: time.sleep(0.1) or "child"
            threads = [threading.Thread(target=lock, args=[number]) for number in range(4)]
            for step in [threading.Thread.start, threading.Thread.join]:
                list(map(step, threads))
            cluster.close()
            print([lock.held for lock in locks])
        else:
            os.wait()
    """)
    assert program.ended() == (0, "[False, False, False, False]\n")


def test_gevent_may_patch_after_connect(python):
    program = python("""
        import warnings; warnings.simplefilter("ignore")
        cluster = mufakat.connect()
        from gevent import monkey; monkey.patch_all()
        print(cluster.lock(NAME).release())
    """)
    assert program.ended() == (0, "True\n")


def test_a_fork_while_a_thread_prepares_tls_leaves_the_child_working(python):
    program = python(f"""
        {QUIET}
        cluster, parent, entered = mufakat.connect(), os.getpid(), threading.Event()
        prepare = mufakat._settings.Settings.new_tls_context

        def slowly(settings):
            if os.getpid() == parent:
                entered.set()
                time.sleep(600)
            return prepare(settings)

        mufakat._settings.Settings.new_tls_context = slowly
        threading.Thread(target=cluster.request, args=["GET", "/"], daemon=True).start()
        entered.wait()
        if os.fork() == 0:
            print(cluster.claim(NAME, keep=60))
        else:
            os.wait()
    """)
    assert program.ended() == (0, "True\n")


@pytest.mark.parametrize("start", ["mufakat.connect().{}", "asyncio.run(mufakat.aio.connect().{})"])
def test_a_handler_s_exit_ends_the_program_with_its_code(python, other, name, start):
    other.queue(name).publish(1)
    assert python(start.format("queue(NAME).worker(lambda job: sys.exit(3)).run()")).ended()[0] == 3
    assert stats(other, name)["nacked"] == 1


@pytest.mark.parametrize("ending", ["None", "1 / 0", "sys.exit()"])
def test_a_child_that_leaves_its_handler_ends_and_leaves_the_message_alone(python, other, name, ending):
    other.queue(name).publish(1)
    program = python(f"""
        {QUIET}
        def handle(job):
            if os.fork() == 0:
                return {ending}
            os.wait()
            worker.stop()

        worker = mufakat.connect().queue(NAME).worker(handle)
        worker.run()
    """)
    code, output = program.ended()
    assert (code, "delivered again" in output, stats(other, name)["acked"]) == (0, False, 1)


@pytest.mark.parametrize("error", ["TimeoutError('mine')", "OSError(110, 'mine')"])
@pytest.mark.parametrize("step", ["connecting", "waiting"])
def test_the_error_of_a_signal_handler_reaches_the_caller(python, other, relay, name, error, step):
    if step == "connecting":
        relay.flowing.clear()
    with other.lock(name):
        program = python(f"""
            def interrupt(*_):
                raise {error}

            signal.signal(signal.SIGALRM, interrupt)
            mufakat.connect({relay.url!r}, discover=False).lock(NAME, wait=None)
        """)
        eventually(lambda: relay.is_holding_back or waiters(other, name))
        program.process.send_signal(signal.SIGALRM)
        program.prints("TimeoutError: .*mine\n$")


def test_the_error_of_a_gevent_timeout_reaches_the_caller(python, other, name):
    with other.lock(name):
        python("""
            import gevent.monkey; gevent.monkey.patch_all()
            with gevent.Timeout(0.5, TimeoutError("mine")):
                mufakat.connect().lock(NAME, wait=None)
        """).prints("TimeoutError: mine\n$")


@pytest.mark.parametrize("is_imported_first", [True, False])
def test_waits_and_renewals_go_on_under_freezegun(nodes, stack, name, is_imported_first):
    code = f"""
        import asyncio, freezegun{", mufakat" * is_imported_first}
        with freezegun.freeze_time("2020-01-01") as frozen:
            import mufakat

            async def main():
                async with mufakat.aio.connect().lock({name!r}, ttl=5) as lock:
                    frozen.tick(3600)
                    print(mufakat.connect().try_lock({name!r}, wait=1), await lock.wait_lost(5))

            asyncio.run(main())
    """
    program = Program([sys.executable, "-c", textwrap.dedent(code)], nodes.variables())
    stack.callback(program.close)
    assert program.ended() == (0, "None False\n")


STOPPABLE_WORKERS = {
    "blocking": """
        worker = mufakat.connect().queue(NAME).worker(handle)
        signal.signal(signal.SIGTERM, lambda *_: worker.stop())
        worker.run()
    """,
    "asyncio": """
        async def main():
            worker = mufakat.aio.connect().queue(NAME).worker(lambda job: asyncio.to_thread(handle, job))
            asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, worker.stop)
            await worker.run()
        asyncio.run(main())
    """,
}


@pytest.mark.parametrize("kind", STOPPABLE_WORKERS)
def test_a_handler_can_terminate_its_children(python, other, name, kind):
    program = python(f"""
        {QUIET}
        import multiprocessing
        forking = multiprocessing.get_context("fork")

        def handle(job):
            with forking.Pool(2) as pool:
                pool.apply_async(time.sleep, [600])
                pool.apply(abs, [1])
            child = forking.Process(target=time.sleep, args=[600])
            child.start()
            child.terminate()
            child.join()
        {STOPPABLE_WORKERS[kind]}
    """)
    for message in range(5):
        other.queue(name).publish(message)
    eventually(lambda: stats(other, name)["acked"] == 5)
    program.process.terminate()
    assert program.ended() == (0, "")
