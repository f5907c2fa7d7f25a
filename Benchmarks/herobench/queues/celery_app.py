import os

import celery  # type: ignore[import-not-found]

from .marks import mark

app = celery.Celery("bench", broker=os.environ["HERO_BENCH_REDIS"])
# A late acknowledgement keeps the task of a killed worker, as the other contenders do.
app.conf.update(task_acks_late=True, task_ignore_result=True, worker_prefetch_multiplier=64)
task = app.task(name="mark")(mark)
