"""Takes examples/django-shop through a restart of its database and a rolling deployment, under load."""

import contextlib
import json
import re
import shutil
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timezone
from unittest import mock
from urllib.request import urlopen

import django
from cluster import BINARY, PACKAGE, ROOT, eventually, free_port
from database import Database
from django_setup import configured_django
from task_case import TaskCase

NEW_TASK = "\n\n@task\ndef count_orders():\n    return Order.objects.count()\n"


class ShopTests(TaskCase):
    def setUp(self):
        self.database = Database(self.addCleanup)
        self.variables = dict(PGHOST="127.0.0.1", PGPORT=self.database.port, PGUSER="hero", PGDATABASE="hero")
        self.environment.update(self.variables)
        self.site = f"127.0.0.1:{free_port(self)}"
        self.check_ports = [free_port(self), free_port(self)]
        self.old, self.new = self.directory / "old", self.directory / "new"
        for release in self.old, self.new:
            shutil.copytree(ROOT / "examples/django-shop", release, ignore=shutil.ignore_patterns(".venv"))
        with (self.new / "shop/tasks.py").open("a") as tasks:
            tasks.write(NEW_TASK)
        self.python("manage.py", "test", cwd=self.old)
        self.client.register_runner("shop")
        self.command("secret", "set", "shop-secret-key", "--runner", "shop", stdin="a key for the test")
        self.deploy(self.old)
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        stack.enter_context(mock.patch.object(sys, "path", [str(self.new), *sys.path]))
        stack.enter_context(configured_django({**self.environment, "DJANGO_SETTINGS_MODULE": "shop.settings"}))
        self.is_deploying, self.is_over = threading.Event(), threading.Event()

    def load(self):
        from shop.orders import place_order
        from shop.tasks import count_orders, write_invoice

        first = place_order(1)
        while not self.is_over.wait(0.02):
            if self.client.runner_status("shop").queued > 100:
                continue
            try:
                place_order(100)
            except django.db.Error:
                django.db.connection.close()
                write_invoice.enqueue(first.pk)
            if self.is_deploying.is_set():
                count_orders.enqueue()

    def command(self, *arguments, stdin=""):
        subprocess.run([BINARY, *arguments], input=stdin.encode(), env=self.environment, check=True, timeout=240)

    def deploy(self, release):
        text = (ROOT / "examples/django-shop/hero.yaml").read_text()
        text = re.sub("command: python3 -m venv .*", f"command: ln -s {sys.prefix} .venv", text)
        text = text.replace("127.0.0.1:8000", self.site)
        text = text.replace("810$HERO_REPLICA", "$((HERO_REPLICA?{1}:{0}))".format(*self.check_ports))
        text = text.replace("{PGDATABASE: shop}", json.dumps({**self.variables, "PYTHONPATH": str(PACKAGE)}))
        (release / "hero.yaml").write_text(text)
        (release / "hero_supervisor-0-py3-none-any.whl").touch()
        self.command("apply", "-f", release / "hero.yaml")

    def is_logged(self, text):
        return text in str(self.client.call("service.logs", {"name": "shop-workers", "tail": 10_000}))

    def request(self, path, form=None):
        with urlopen(f"http://{self.site}/{path}", form, timeout=60) as response:
            return json.load(response)

    def order_on_the_web(self):
        number = self.request("orders", b"cents=1250")["order"]
        eventually(lambda: "12.50 EUR" in self.request(f"orders/{number}")["invoice"], "the invoice is written")

    def make_progress(self):
        target = self.client.runner_status("shop").completed + 100
        eventually(lambda: self.client.runner_status("shop").completed >= target, "tasks complete")

    def test_attempts_fail_only_while_the_database_is_down(self):
        from shop.models import Order

        self.order_on_the_web()
        load = ThreadPoolExecutor(1).submit(self.load)
        self.addCleanup(self.is_over.set)
        self.make_progress()
        down = datetime.now(timezone.utc)
        self.database.stop()
        eventually(lambda: self.is_logged("OperationalError"), "an attempt fails")
        self.database.start()
        up = datetime.now(timezone.utc)
        self.make_progress()
        self.is_deploying.set()
        eventually(lambda: self.is_logged("unknown task"), "an old worker declines the new task")
        self.deploy(self.new)
        self.order_on_the_web()
        self.make_progress()
        self.is_over.set()
        load.result(60)

        for job in list(self.client.jobs(runner="shop")):
            self.client.result(job.id, wait_seconds=60)
            for attempt in self.client.get(job.id).attempts[:-1]:
                self.assertTrue(attempt.ended_at >= down and attempt.started_at <= up, attempt)
        copies = [copy for service in self.client.call("service.list") for copy in service["copies"]]
        self.assertEqual([(copy["revision"], copy["restarts"]) for copy in copies], [(2, 0)] * 4)
        # The database may have stopped between a commit and its acknowledgement.
        self.assertLessEqual(Order.objects.filter(invoice="").count(), 1)
        Order.objects.create(cents=5)
        self.client.trigger_schedule("shop-missed-invoices")
        eventually(lambda: not Order.objects.filter(invoice="").exists(), "every order has an invoice")
