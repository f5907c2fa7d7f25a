"""What a new user tries first either works or names the right form."""

import asyncio
import copy
import dataclasses

import pytest

from hero_supervisor import App, AsyncClient, Client, Job, testing

EVERY_FAILURE = ["failed", "timeout", "signal"]


def fail():
    raise KeyError


def policy(job):
    return job.to_json().get("max_attempts"), job.to_json().get("retry_on")


def test_retries_of_a_job():
    assert policy(Job("r", retries=3)) == (4, EVERY_FAILURE)
    assert policy(Job("r", retries=0, retry_on=[75])) == (1, [75])
    assert policy(dataclasses.replace(Job("r", retries=3), id="other")) == (4, EVERY_FAILURE)
    assert "retries" not in Job("r", retries=3).to_json()


def test_retries_of_a_task():
    task = App("r").task(retries=3, backoff=1)(fail)
    assert (policy(task.job()), task.job().env_vars) == ((4, EVERY_FAILURE), {})
    assert policy(task.options(retry_on=[KeyError]).options(retries=1).job()) == (2, [75])
    assert policy(task.options(max_attempts=1).job()) == (1, None)
    assert policy(task.options(max_attempts=9).options(retries=1).job()) == (2, EVERY_FAILURE)
    with testing.eager() as queue:
        task.submit()
    assert [attempt.reason for attempt in queue.calls[0].attempts] == ["KeyError"] * 4


@pytest.mark.parametrize("make", [lambda **given: Job("r", **given), App("r").task, App("r").task(fail).options])
def test_bad_retries(make):
    with pytest.raises(TypeError, match="either retries or max_attempts"):
        make(retries=1, max_attempts=2)
    for value in -1, 1000, True, "3":
        with pytest.raises((TypeError, ValueError), match="retries: expected an integer from 0 to 999"):
            make(retries=value)


def test_a_command_in_place_of_a_job(tmp_path):
    address = f"unix:{tmp_path}/unused", ""
    client = Client(*address)
    for method in client.run, client.submit, client.create, client.submit_many:
        with pytest.raises(TypeError, match=r'expected a Job, got str; pass Job\("default", "echo hello"\)'):
            method("echo hi")
    with pytest.raises(TypeError, match="expected a Job, got dict"):
        asyncio.run(AsyncClient(*address).run({"payload": "echo hi"}))


def test_the_words_of_other_queues():
    task = App("r").task(abs)
    with testing.recording():
        call, group = task.submit(1), task.map([1])
    for owner, name, form in [
        (task, "delay", "submit"),
        (task, "apply_async", "options"),
        (call, "get", "result"),
        (call, "ready", "done"),
        (group, "revoke", "stop"),
    ]:
        with pytest.raises(AttributeError, match=f"has no attribute '{name}'; use {form}"):
            getattr(owner, name)
    assert not hasattr(task, "unknown") and copy.copy(call).id == call.id
    for name, own in ("countdown", "run_at"), ("queue", "runner"), ("max_retries", "retries"):
        with pytest.raises(TypeError, match=f"did you mean '{own}'"):
            task.options(**{name: 1})
