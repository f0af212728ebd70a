"""What the tests of the Python client share: real nodes, a relay that breaks connections, and child programs."""

import asyncio
import contextlib
import inspect
import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

import pytest

import mufakat

ROOT = Path(__file__).parents[2]
DEADLINE = 60


def eventually(check, what="the condition", deadline=DEADLINE):
    end = time.monotonic() + deadline
    while not (result := check()):
        assert time.monotonic() < end, f"timed out waiting for {what() if callable(what) else what}"
        time.sleep(0.02)
    return result


async def cancel(task):
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


def until(check):
    return asyncio.to_thread(eventually, check)


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def holders(client, name):
    return client.request("GET", f"/lock/{name}")["owners"]


def waiters(client, name):
    return client.request("GET", f"/lock/{name}")["queue"]


def stats(client, queue):
    return client.request("GET", f"/queue/{queue}/stats")


class Nodes:
    """Three processes with TLS and tokens, which nodes.ts runs. `token` has only the role `writer`."""

    def __init__(self):
        command = [os.environ["MUFAKAT_TEST_BUN"], ROOT / "test/python/nodes.ts"]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8")
        facts = json.loads(self._process.stdout.readline())
        self.urls, self.ca, self.admin_token = facts["urls"], facts["ca"], facts["token"]
        self.genesis, self.program = facts["genesis"], facts["program"]
        self.token = self.new_token("--role", "writer", "--label", "python")
        self.is_disturbed = False

    def ask(self, name, argument=""):
        self.is_disturbed = name in ("kill", "pause") or (self.is_disturbed and name != "heal")
        print(json.dumps([name, argument]), file=self._process.stdin, flush=True)
        return json.loads(self._process.stdout.readline())

    def variables(self, token=None):
        urls = ",".join(self.urls.values())
        return {**os.environ, "MUFAKAT_URL": urls, "MUFAKAT_CA": self.ca, "MUFAKAT_TOKEN": token or self.token}

    def command(self, *words):
        env = self.variables(self.admin_token)
        return subprocess.run([*self.program, *words], env=env, check=True, capture_output=True, text=True).stdout

    def new_token(self, *flags):
        return self.command("token", "create", *flags).strip()

    def options(self, **changes):
        return {"urls": list(self.urls.values()), "token": self.token, "ca": self.ca, **changes}

    def close(self):
        self._process.communicate()


class Awaited:
    """Drives an object of `mufakat.aio` from a test's thread, so that one test covers both clients."""

    def __init__(self, target, loop):
        self._target, self._loop = target, loop

    def __getattr__(self, name):
        member = getattr(self._target, name)
        return self._wrap(member) if not callable(member) else lambda *given, **named: self._call(member, given, named)

    def __enter__(self):
        return self._call(self._target.__aenter__)

    def __exit__(self, *raised):
        return self._call(self._target.__aexit__, raised)

    def __next__(self):
        return self._call(anext, [self._target])

    def _call(self, function, given=(), named=None):
        async def call():
            targets = [each._target if isinstance(each, Awaited) else each for each in given]
            result = function(*targets, **(named or {}))
            return await result if inspect.isawaitable(result) else result

        return self._wrap(asyncio.run_coroutine_threadsafe(call(), self._loop).result(2 * DEADLINE))

    def _wrap(self, value):
        is_handle = any(kind.__name__ in mufakat.aio.__all__ for kind in type(value).__mro__)
        return Awaited(value, self._loop) if is_handle or inspect.isasyncgen(value) else value


class Relay:
    """Passes TCP on to a node.

    With `is_cutting`, the next reply is lost and its connection breaks. With `is_swallowing`, the next request is lost
    and its connection stays silent. Without `flowing`, all replies wait.
    """

    def __init__(self, url):
        self._target = ("127.0.0.1", int(url.rsplit(":", 1)[1]))
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"https://127.0.0.1:{self._listener.getsockname()[1]}"
        self._sockets = []
        self.is_cutting = self.is_swallowing = self.is_holding_back = False
        self.flowing = threading.Event()
        self.flowing.set()
        self._accepting = threading.Thread(target=self._accept, daemon=True)
        self._accepting.start()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                self._sockets.append(client)
                self._sockets.append(node := socket.create_connection(self._target))
                for ends in [(client, node, False), (node, client, True)]:
                    threading.Thread(target=self._pass, args=ends, daemon=True).start()

    def _pass(self, source, sink, is_reply):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if is_reply and self.is_cutting:
                    self.is_cutting = False
                    break
                if not is_reply and self.is_swallowing:
                    self.is_swallowing = False
                    return
                if is_reply and not self.flowing.is_set():
                    self.is_holding_back = True
                    self.flowing.wait()
                sink.sendall(data)
        for end in (source, sink):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.flowing.set()
        self._end(self._listener)
        # Otherwise a connection that has just arrived would stay open.
        self._accepting.join(DEADLINE)
        for each in self._sockets:
            self._end(each)

    @staticmethod
    def _end(end):
        with contextlib.suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)
        end.close()


class Program:
    """A child process in a group of its own, whose output a test can wait for."""

    def __init__(self, command, env, folder=None):
        self._log = tempfile.NamedTemporaryFile()  # noqa: SIM115
        self.process = subprocess.Popen(
            command,
            env={**env, "PYTHONUNBUFFERED": "1"},
            cwd=folder,
            stdin=subprocess.PIPE,
            stdout=self._log,
            stderr=self._log,
            start_new_session=True,
        )

    @staticmethod
    def python(code, env):
        # A test runner in the background passes on an ignored SIGINT.
        prelude = "import asyncio, os, signal, sys, threading, time, mufakat\n"
        prelude += "signal.signal(signal.SIGINT, signal.default_int_handler)\n"
        return Program([sys.executable, "-c", prelude + code], env)

    @property
    def output(self):
        return Path(self._log.name).read_text()

    def prints(self, pattern):
        return eventually(lambda: re.search(pattern, self.output), lambda: f"{pattern} in\n{self.output}")

    def proceed(self):
        """Answers the program's `input()`."""
        self.process.stdin.write(b"\n")
        self.process.stdin.flush()

    def ended(self):
        return self.process.wait(DEADLINE), self.output

    def close(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.communicate()
        self._log.close()
