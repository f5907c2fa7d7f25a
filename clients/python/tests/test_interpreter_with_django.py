"""Django tasks behave alike on every version of Python. No database is needed."""

from script_case import ScriptCase

MANAGE = """
import os, sys
from django.core.management import execute_from_command_line
print("outside the guard")
if __name__ == "__main__":
    os.environ["DJANGO_SETTINGS_MODULE"] = "project"
    execute_from_command_line(sys.argv)
"""
SETTINGS = """
INSTALLED_APPS = ["hero_supervisor.django"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
"""
SOURCE = """
from concurrent.futures import ProcessPoolExecutor
from django.db import models

class Order(models.Model):
    class Meta:
        app_label = "shop"

def table():
    return Order._meta.db_table

@app.task
def in_pool():
    with ProcessPoolExecutor(1) as pool:
        return pool.submit(table).result()
"""
WORKER = "manage.py", "hero_worker", "script:app"


class DjangoInterpreterTests(ScriptCase):
    source = SOURCE

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        (cls.directory / "manage.py").write_text(MANAGE)

    def configure(self, settings=""):
        (self.directory / "project.py").write_text(SETTINGS + settings)

    def test_a_process_pool_has_the_project(self):
        self.configure()
        self.serve(command=WORKER)
        self.assertEqual(self.result(job := self.job("in_pool")), "shop_order")
        self.assertNotIn("outside the guard", self.logs(job))
