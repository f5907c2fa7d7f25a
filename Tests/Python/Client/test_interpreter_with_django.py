"""Django tasks behave alike on every version of Python. No database is needed."""

import sys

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
ENQUEUE = """
import os, django
os.environ["DJANGO_SETTINGS_MODULE"] = "project"
django.setup()
from hero_supervisor import testing
with testing.eager():
    from hinted import total
    total.enqueue([1, 2])
"""
BACKEND = 'TASKS = {"default": {"BACKEND": "hero_supervisor.django.backend.HeroBackend"}}'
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

    if sys.version_info >= (3, 14):

        def test_a_hint_may_name_what_only_a_type_checker_imports(self):
            self.configure(BACKEND)
            task = "from django.tasks import task\n@task\ndef total(numbers: Sequence[int]): print(sum(numbers))"
            (self.directory / "hinted.py").write_text(task)
            self.assertRegex(self.python("-c", ENQUEUE), r"^3\n")

        def test_only_pydantic_needs_such_a_hint(self):
            code = "import hero_supervisor\n@hero_supervisor.App('a').task(pydantic=True)\ndef f(x: Later): ...\n"
            self.python("-c", code + "class Later(__import__('pydantic').BaseModel): ...\nf.job(Later())")
            self.assertIn("cannot resolve the type hints", self.python("-c", code + "f.job(1)", status=1))
