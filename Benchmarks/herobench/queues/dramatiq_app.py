import os

import dramatiq  # type: ignore[import-not-found]
from dramatiq.brokers.redis import RedisBroker  # type: ignore[import-not-found]

from .marks import mark

dramatiq.set_broker(RedisBroker(url=os.environ["HERO_BENCH_REDIS"]))
task = dramatiq.actor(mark)
