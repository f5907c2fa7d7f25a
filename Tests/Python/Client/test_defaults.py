"""The obvious call gives the right result, or raises."""

import dataclasses
import pickle

import pytest
from both import CLIENTS
from cluster import Cluster
from fake import FakeNode

from hero_supervisor import Job, JobFailed, PartialAnswer, PartialResult, ResponseTooBig, WrongState

BROKEN = "false | cat; echo reached"


@pytest.fixture(scope="module")
def cluster():
    cluster = Cluster(1, jobs={"max_output_bytes": 4096})
    with CLIENTS["blocking"](cluster.endpoints, cluster.key) as client:
        client.register_runner("r")
    yield cluster
    cluster.stop()


@pytest.fixture(params=CLIENTS)
def make(request):
    return CLIENTS[request.param]


@pytest.fixture
def client(cluster, make):
    with make(cluster.endpoints, cluster.key) as client:
        yield client


def entrances(client, **options):
    """Each returns the result of `BROKEN`."""

    def job():
        return Job("r", BROKEN, **options)

    def scheduled():
        name = client.create_schedule(job().id, job(), cron="@yearly")["name"]
        return client.result(client.trigger_schedule(name))

    def template():
        client.set_template("t", runner="r", steps={"a": {"payload": BROKEN}}, **options)
        return client.result(client.run_template("t") + ".a")

    return [
        lambda: client.run(job()),
        lambda: client.result(client.submit(job())),
        lambda: client.result(client.submit_many([job()])[0]["id"]),
        scheduled,
        template,
    ]


def test_a_script_is_strict_at_every_entrance(client):
    for entrance in entrances(client):
        pytest.raises(JobFailed, entrance)
    assert [entrance() for entrance in entrances(client, strict=False)] == ["reached\n"] * 5


def test_a_bare_core_call_keeps_its_shell(client):
    assert client.call("job.run", {"job": Job("r", BROKEN).to_json()}) == {"success": "reached\n"}


def test_background_work_finishes_unless_only_the_main_process_counts(client):
    assert client.run(Job("r", "(sleep 0.5; echo part) &")) == "part\n"
    assert client.run(Job("r", "sleep 600 & echo started", wait_for="main")) == "started\n"


def test_a_cut_result_raises(client):
    job = Job("r", "seq 10000")
    with pytest.raises(PartialResult, match="allow_partial=True") as raised:
        client.run(job)
    error = pickle.loads(pickle.dumps(raised.value))
    assert isinstance(error, ResponseTooBig)
    assert (error.cause, error.job_id, error.status) == ("output_truncated", job.id, "completed")
    assert error.output.startswith("1\n2\n") and client.status(job.id).status == "completed"
    assert client.run(job, allow_partial=True) == client.result(job.id, allow_partial=True) == error.output


def test_bytes_that_are_no_text_raise(client):
    job = Job("r", r"printf 'a\377'")
    assert pytest.raises(PartialResult, client.run, job).value.cause == "output_not_text"
    assert (client.run(job, allow_partial=True), b"".join(client.logs(job.id))) == ("a\ufffd", b"a\xff")


def test_a_refused_job_among_many_raises(client):
    jobs = [Job("r", "true"), Job("absent", "true")]
    with pytest.raises(PartialAnswer, match=f"2 of 2 jobs were refused, such as {jobs[1].id}: .*absent"):
        client.submit_many(jobs, atomic=True)
    with pytest.raises(PartialAnswer, match=f"1 of 2 jobs were refused, such as {jobs[1].id}: .*absent") as raised:
        client.submit_many(jobs, start=False)
    assert raised.value.result == client.submit_many(jobs, start=False, allow_partial=True)
    pytest.raises(PartialAnswer, client.start_many, [jobs[1].id])
    outcomes = client.start_many([job.id for job in jobs], allow_partial=True)
    assert ["error" in outcome for outcome in outcomes] == [False, True]


def test_the_node_knows_every_field_of_a_job(client):
    known = {option["name"] for option in client.call("node.features", {})["job_options"]}
    assert {field.name for field in dataclasses.fields(Job)} <= known | Job("r").to_json().keys()
    (outcome,) = client.submit_many([Job("r", "true", max_attempts=2, retry_on=[], strict=False, wait_for="main")])
    assert client.call("job.get", {"job_id": outcome["id"]})["retry_on"] == []


def test_a_schedule_that_is_left_out_needs_a_choice(client):
    def apply(name, **options):
        schedule = {"name": name, "cron": "@yearly", "job": {"runner": "r", "payload": "true"}}
        return client.apply_config("renamed", schedules=[schedule], **options)

    apply("old", prune=True)
    pytest.raises(WrongState, apply, "new")
    apply("new", prune=False)
    assert {"old", "new"} <= {schedule["name"] for schedule in client.schedules()}


LISTS = {
    "jobs": ("jobs.query", ()),
    "query": ("jobs.query", ()),
    "list_jobs": ("jobs.list", ()),
    "count_jobs": ("jobs.count", ()),
    "overview": ("jobs.overview", ()),
    "workers": ("worker.list", ()),
    "runner_logs": ("get_runner_logs", ("r",)),
    "template_runs": ("template.runs", ("t",)),
    "service_logs": ("service.logs", ("s",)),
    "cluster_slots": ("cluster.slots", ()),
    "node_history": ("node.history", ()),
    "call": ("jobs.count", ("jobs.count",)),
    "delete_matching": ("jobs.delete", ({},)),
    **{f"{verb}_matching": (f"jobs.{verb}", ({},)) for verb in ("stop", "retry")},
    **{f"{verb}_{kind}": (f"jobs.{verb}", ([],)) for verb in ("stop", "retry") for kind in ("many", "planned")},
}


def test_an_answer_that_lacks_a_node_raises(make):
    page = {"jobs": [], "next": None, "workers": [], "runs": []}
    with FakeNode({}) as node, make(node.endpoint, "") as client:
        node.unreachable = ["n2", "n3"]
        for name, (method, arguments) in LISTS.items():
            result = [] if method in ("jobs.list", "get_runner_logs", "cluster.slots") else page
            node.methods[method] = lambda params, result=result: result
            finish = list if name == "jobs" else bool
            with pytest.raises(PartialAnswer, match="n2, n3; pass allow_partial=True") as raised:
                finish(getattr(client, name)(*arguments))
            assert (raised.value.unreachable, raised.value.result) == (("n2", "n3"), result)
            finish(getattr(client, name)(*arguments, allow_partial=True))
        node.methods["cluster.problems"] = lambda params: {"problems": []}
        assert client.cluster_problems() == {"problems": []}
