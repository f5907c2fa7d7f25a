"""Takes examples/django-shop through a restart of its database and a rolling deployment, under load."""

import os
import pathlib
import shutil
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timezone

import django
from cluster import ROOT, eventually
from database import Database
from task_case import TaskCase

NEW_TASK = "\n\n@task\ndef count_orders():\n    return Order.objects.count()\n"


class ShopTests(TaskCase):
    def setUp(self):
        self.database = Database()
        self.environment.update(PGHOST="127.0.0.1", PGPORT=self.database.port, PGUSER="hero", PGDATABASE="hero")
        self.old, self.new = (shutil.copytree(ROOT / "examples/django-shop", self.directory / name) for name in "ab")
        with (self.new / "shop/tasks.py").open("a") as tasks:
            tasks.write(NEW_TASK)
        self.add_runner("shop")
        for command in "test", "migrate", "hero_apply":
            self.python("manage.py", command, cwd=self.old)
        os.environ.update(self.environment, DJANGO_SETTINGS_MODULE="shop.settings")
        sys.path.insert(0, str(self.new))
        django.setup()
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

    def worker(self, release):
        return self.start("manage.py", "hero_worker", "-c", "2", cwd=release)

    def make_progress(self):
        target = self.client.runner_status("shop").completed + 100
        eventually(lambda: self.client.runner_status("shop").completed >= target, "tasks complete")

    def stop_like_systemd(self, worker):
        children = pathlib.Path(f"/proc/{worker.pid}/task/{worker.pid}/children").read_text().split()
        self.assertEqual(len(children), 2)
        for pid in *map(int, children), worker.pid:
            os.kill(pid, signal.SIGTERM)
        self.assertEqual(worker.wait(60), 0)

    def test_attempts_fail_only_while_the_database_is_down(self):
        from shop.models import Order

        workers = [self.worker(self.old) for _ in range(2)]
        load = ThreadPoolExecutor(1).submit(self.load)
        self.addCleanup(self.is_over.set)
        self.make_progress()
        down = datetime.now(timezone.utc)
        self.database.stop()
        eventually(lambda: any("OperationalError" in worker.log() for worker in workers), "an attempt fails")
        self.database.start()
        up = datetime.now(timezone.utc)
        self.make_progress()
        self.is_deploying.set()
        for worker in workers:
            self.worker(self.new)
            self.make_progress()
            self.stop_like_systemd(worker)
        self.make_progress()
        self.is_over.set()
        load.result(60)

        for job in list(self.client.jobs(runner="shop")):
            self.client.result(job.id, wait_seconds=60)
            for attempt in self.client.get(job.id).attempts[:-1]:
                self.assertTrue(attempt.ended_at >= down and attempt.started_at <= up, attempt)
        self.assertTrue(any("unknown task" in worker.log() for worker in workers))
        # The database may have stopped between a commit and its acknowledgement.
        self.assertLessEqual(Order.objects.filter(invoice="").count(), 1)
        Order.objects.create(cents=5)
        self.client.trigger_schedule("shop.tasks.invoice_missed_orders")
        eventually(lambda: not Order.objects.filter(invoice="").exists(), "every order has an invoice")
