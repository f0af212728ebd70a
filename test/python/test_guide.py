"""Runs the examples of the Python guides. A block that begins with a path is a file of an application."""

import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import sys
import tempfile
import urllib.error
import urllib.request
from pathlib import Path

import psycopg
import pytest

from support import DEADLINE, ROOT, Program, eventually, free_port, stats

GUIDES = "".join(page.read_text() for page in sorted(ROOT.glob("docs/guides/python*.md")))
BLOCK = r"(?ms)^```(?:python|ini)\n(.*?)^```$"
BLOCKS = re.findall(BLOCK, GUIDES)
FILES = {match[1]: block for block in BLOCKS if (match := re.match(r"# (\S+\.(py|ini))\n", block))}
JOBS_GUIDE = (ROOT / "docs/guides/python-jobs.md").read_text()
SCRIPTS = {
    "client": [block for block in BLOCKS if block not in FILES.values() and block not in JOBS_GUIDE],
    "jobs": [block for block in BLOCKS if block in JOBS_GUIDE],
    "stores": re.findall(BLOCK, (ROOT / "docs/reference/python-stores.md").read_text()),
}

DJANGO_PROJECT = {
    "manage.py": "from django.core.management import execute_from_command_line\nexecute_from_command_line()",
    "seed.py": """import django, django.core.management
django.setup()
django.core.management.call_command("migrate", run_syncdb=True, verbosity=0)
from shop.models import Product
Product.objects.create(name="Tea", price=0)
""",
    # The client then exists as soon as Django reads its settings.
    "shop/__init__.py": "from . import cluster",
    "shop/models.py": """from django.db import models
class Product(models.Model):
    name = models.TextField()
    price = models.DecimalField(max_digits=9, decimal_places=2)
    fence = models.BigIntegerField(default=0)
""",
    "shop/settings.py": """SECRET_KEY = "test"
ALLOWED_HOSTS = ["127.0.0.1"]
INSTALLED_APPS = ["shop"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
ROOT_URLCONF = "shop.urls"
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db.sqlite3"}}
""",
    "shop/wsgi.py": """from django.core.wsgi import get_wsgi_application
application = get_wsgi_application()
# With --preload, the master uses the client before it forks.
from .views import products
products.clear()
""",
}


@pytest.fixture
def start(nodes, stack, tmp_path):
    for path, text in {**FILES, **DJANGO_PROJECT}.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)

    def start(line, **variables):
        tool, *words = line.split()
        command = [shutil.which(tool, path=Path(sys.executable).parent) or tool, *words]
        return stack.enter_context(contextlib.closing(Program(command, {**nodes.variables(), **variables}, tmp_path)))

    return start


def fetch(port, path, method="GET"):
    """Returns the status and the JSON, or None while the server starts."""
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", method=method)
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=DEADLINE) as reply:
            return reply.status, json.load(reply)
    except urllib.error.HTTPError as refusal:
        with refusal:
            return refusal.status, refusal.headers["Retry-After"]
    except urllib.error.URLError:
        return None


@pytest.mark.parametrize("guide", SCRIPTS)
def test_the_scripts_run_in_their_order_and_print_what_the_guide_says(start, nodes, tmp_path, guide):
    script = "".join(SCRIPTS[guide])
    for number, url in enumerate(nodes.urls.values(), 8001):
        script = script.replace(f"localhost:{number}", url.removeprefix("https://"))
    (tmp_path / "main.py").write_text(script)
    code, output = start("python main.py").ended()
    stated = "".join(f"{re.escape(line)}\n" for line in re.findall("# prints: (.*)", script))
    assert (code, re.fullmatch(stated.replace("…", r"\d+"), output) is not None) == (0, True), output


def assert_each_period_runs_once(programs, text):
    def periods():
        return re.findall(f"{text} (.*)", "".join(program.output for program in programs))

    eventually(lambda: len(periods()) >= 4, lambda: "four runs in\n" + programs[0].output)
    runs = periods()
    assert len(set(runs)) == len(runs)


def test_apscheduler(start, tmp_path):
    (tmp_path / "main.py").write_text("import jobs\ninput()")
    assert_each_period_runs_once([start("python main.py") for _ in range(3)], "refreshing the rates of")


def test_fastapi(start, name, background):
    port = free_port()
    start(f"uvicorn api:app --host 127.0.0.1 --port {port}")
    eventually(lambda: fetch(port, "/"))
    both = [background(fetch, port, f"/exports/{name}", "POST") for _ in range(2)]
    assert sorted(future.result(DEADLINE)[0] for future in both) == [200, 409]
    assert fetch(port, f"/exports/{name}", "POST")[1]["fencing_token"] > 0
    status, retry_after = fetch(port, f"/exports/{name}", "POST")
    assert (status, 1 <= int(retry_after) <= 21) == (429, True)


def test_django(start, background):
    port, settings = free_port(), {"DJANGO_SETTINGS_MODULE": "shop.settings"}
    assert start("python seed.py", **settings).ended() == (0, "")
    start(f"gunicorn shop.wsgi --preload --workers 3 --no-control-socket --bind 127.0.0.1:{port}", **settings)
    assert eventually(lambda: fetch(port, "/1")) == (200, {"name": "Tea", "price": "0.00"})
    raises = [background(fetch, port, "/1/raise", "POST") for _ in range(12)]
    assert [future.result(DEADLINE) for future in raises] == [(200, {"changed": True})] * 12
    assert [fetch(port, "/1")[1]["price"] for _ in range(6)] == ["1200.00"] * 6


class Postgres:
    def __init__(self, command, folder, port):
        self._command, self._folder = [*command, "-F"], folder
        self.url = f"postgresql://test@127.0.0.1:{port}/postgres"

    def start(self):
        self._server = Program(self._command, os.environ, self._folder)
        self._server.prints("ready to accept connections")

    def stop(self):
        self._server.process.send_signal(signal.SIGINT)
        self._server.process.wait(DEADLINE)
        self._server.close()


@pytest.fixture
def postgres(nodes, stack, start, tmp_path):
    """Starts PostgreSQL, and writes the settings `shop.postgres` for it."""
    # PostgreSQL may run as another user, who cannot enter `tmp_path`.
    folder, port = stack.enter_context(tempfile.TemporaryDirectory()), free_port()
    command = nodes.ask("postgres", json.dumps([folder, port])) or pytest.skip("PostgreSQL's initdb is missing")
    server = Postgres(command, folder, port)
    stack.callback(server.stop)
    server.start()
    (tmp_path / "shop/postgres.py").write_text(f"""import os
from .settings import *
DATABASES["default"] = dict(ENGINE="django.db.backends.postgresql", HOST="127.0.0.1", PORT={port}, USER="test",
    NAME="postgres", CONN_MAX_AGE=int(os.environ.get("CONN_MAX_AGE", 0)))
""")
    return server


@pytest.mark.parametrize("max_age", ["0", "600"])
def test_a_django_worker_survives_a_restart_of_postgresql(start, postgres, other, max_age):
    settings = {"DJANGO_SETTINGS_MODULE": "shop.postgres", "CONN_MAX_AGE": max_age}
    # A second failure of any message would show as a dead letter.
    other.request("PUT", "/queue/renames/settings", {"max_deliveries": 2, "backoff": 0.1})
    before = stats(other, "renames")["acked"]

    def publish(count, name):
        for _ in range(count):
            other.queue("renames").publish({"pk": 1, "name": name})

    def settled(count):
        counts = stats(other, "renames")
        assert counts["dead"] == 0, worker.output
        return counts["acked"] == before + count

    assert start("python seed.py", **settings).ended() == (0, "")
    worker = start("python manage.py work", **settings)
    publish(8, "before")
    eventually(lambda: settled(8))
    with contextlib.closing(psycopg.connect(postgres.url)) as blocker:
        # The restart interrupts the query of one handler.
        blocker.execute("LOCK TABLE shop_product")
        publish(1, "after")
        eventually(lambda: blocker.execute("SELECT 1 FROM pg_locks WHERE NOT granted").fetchone())
        postgres.stop()
    publish(20, "after")
    eventually(lambda: worker.output.count("Waiting for the database") >= 8)
    postgres.start()
    eventually(lambda: settled(29))
    with psycopg.connect(postgres.url) as database:
        assert database.execute("SELECT name FROM shop_product").fetchall() == [("after",)]
    worker.process.terminate()
    assert worker.ended()[0] == 0


@pytest.mark.parametrize("flags", ["", "-n 2"])
def test_the_guides_tests_run_with_their_fixture(start, postgres, nodes, tmp_path, flags):
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/mufakat").write_text(f'#!/bin/sh\nexec {shlex.join(nodes.program)} "$@"')
    (tmp_path / "bin/mufakat").chmod(0o755)
    with (tmp_path / "shop/settings.py").open("a") as settings:
        settings.write("from .postgres import DATABASES\n")
    path = f"{tmp_path}/bin:{Path(sys.executable).parent}:{os.environ['PATH']}"
    [command] = re.findall(r"(?m)^```sh\n(.*\bpytest)\n```$", GUIDES)
    # The fixture must replace this address before the application reads it.
    tests = start(f"env {command} {flags}", PATH=path, MUFAKAT_URL="unusable")
    assert (tests.process.wait(3 * DEADLINE), "2 passed" in tests.output) == (0, True), tests.output


@pytest.mark.skipif(shutil.which("redis-server") is None, reason="Celery's broker needs redis-server")
def test_celery(start):
    port = free_port()
    start(f"redis-server --bind 127.0.0.1 --port {port}").prints("Ready to accept")
    broker = {"CELERY_BROKER_URL": f"redis://127.0.0.1:{port}"}
    worker = start("celery -A tasks worker --concurrency 2 --loglevel info", **broker)
    for number in range(2):
        start(f"celery -A tasks beat --schedule beat-{number}", **broker)
    assert_each_period_runs_once([worker], "reporting on")
    eventually(lambda: worker.output.count("succeeded") > worker.output.count("reporting on"))
