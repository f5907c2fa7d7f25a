"""What RQ's worker and its client share, and the worker: `python -m herobench.store.rq_app CLASS`."""
import os
import sys

import redis
import rq

REDIS = "HERO_BENCH_RQ"


def queue():
    # Another database of the server than Celery's.
    return rq.Queue("bench", connection=redis.Redis.from_url(os.environ[REDIS]))


def empty():
    pass


if __name__ == "__main__":
    jobs = queue()
    getattr(rq, sys.argv[1])([jobs], connection=jobs.connection, log_job_description=False).work(
        logging_level="CRITICAL"
    )
