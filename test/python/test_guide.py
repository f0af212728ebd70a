"""Runs the examples of docs/guides/python.md. A block that begins with a path is a file of an application."""

import contextlib
import json
import re
import shutil
import sys
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from support import DEADLINE, ROOT, Program, eventually, free_port

BLOCKS = re.findall(r"(?ms)^```python\n(.*?)^```$", (ROOT / "docs/guides/python.md").read_text())
FILES = {match[1]: block for block in BLOCKS if (match := re.match(r"# (\S+\.py)\n", block))}
SCRIPTS = [block for block in BLOCKS if block not in FILES.values()]

DJANGO_PROJECT = {
    "shop/__init__.py": "",
    "shop/models.py": """from django.db import models
class Product(models.Model):
    name = models.TextField()
    price = models.IntegerField()
    fence = models.BigIntegerField(default=0)
""",
    "shop/urls.py": """from django.urls import path
from . import views
urlpatterns = [path("<int:pk>", views.show), path("<int:pk>/raise", views.raise_price)]
""",
    "shop/settings.py": """SECRET_KEY = "test"
ALLOWED_HOSTS = ["127.0.0.1"]
INSTALLED_APPS = ["shop"]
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
        (tmp_path / path).parent.mkdir(exist_ok=True)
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


def test_the_scripts_run_in_their_order_and_print_what_the_guide_says(start, nodes, tmp_path):
    script = "".join(SCRIPTS)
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


def test_django(start, background, tmp_path):
    port, settings = free_port(), {"DJANGO_SETTINGS_MODULE": "shop.settings"}
    (tmp_path / "seed.py").write_text("""import django, django.core.management
django.setup()
django.core.management.call_command("migrate", run_syncdb=True, verbosity=0)
from shop.models import Product
Product.objects.create(name="Tea", price=0)""")
    assert start("python seed.py", **settings).ended() == (0, "")
    start(f"gunicorn shop.wsgi --preload --workers 3 --no-control-socket --bind 127.0.0.1:{port}", **settings)
    assert eventually(lambda: fetch(port, "/1")) == (200, {"name": "Tea", "price": 0})
    raises = [background(fetch, port, "/1/raise", "POST") for _ in range(12)]
    assert [future.result(DEADLINE) for future in raises] == [(200, {"changed": True})] * 12
    assert [fetch(port, "/1")[1]["price"] for _ in range(6)] == [1200] * 6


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
