"""Parameters that older nodes would refuse are sent only when they are set."""

import pytest
from fake import FakeNode

from hero_supervisor import Client, Job, Unsupported


def test_apply_config_adopts_and_disowns():
    with FakeNode({"config.apply": lambda params: {}}) as node, Client(node.endpoint, "key") as client:
        options = [{}, {"adopt": "former"}, {"disown": True}, {"prune": False}, {"prune": True}]
        for given in options:
            client.apply_config("shop", **given)
    always = {"name": "shop", "runners": [], "schedules": [], "dry_run": False}
    assert node.calls == [("config.apply", {**always, **given}) for given in options]


def test_rebalance_moves_services():
    result = {"moves": [], "service_moves": [{"service": "web"}]}
    with FakeNode({"cluster.rebalance": lambda params: result}) as node, Client(node.endpoint, "key") as client:
        assert client.rebalance() == []
        assert client.rebalance(services=True) == result["service_moves"]
    assert [params for _, params in node.calls] == [{"dry_run": False}, {"dry_run": False, "services": True}]


def test_runs_and_lists_send_only_what_is_set():
    methods = {
        "template.run": lambda params: {"id": "run"},
        "template.runs": lambda params: {"runs": []},
        "jobs.query": lambda params: {"jobs": [], "next": None},
    }
    with FakeNode(methods) as node, Client(node.endpoint, "key") as client:
        client.run_template("report")
        client.template_runs("report", params={})
        list(client.jobs())
    sent = [{"name": "report", "params": {}}, {"name": "report", "limit": 20}, {"view": "summary"}]
    assert [params for _, params in node.calls] == sent


def test_a_node_that_would_ignore_a_condition_gets_no_job():
    options = []
    methods = {"node.features": lambda params: {"job_options": options}, "jobs.create": lambda params: "id"}
    with FakeNode(methods) as node, Client(node.endpoint, "key") as client:
        client.create(Job("r", skip_with=[], is_list=False))
        with pytest.raises(Unsupported, match="does not support if_job; it may be older"):
            client.create(Job("r", if_job="check"))
        options.append({"name": "if_job"})  # It has been upgraded.
        for _ in range(2):
            client.create(Job("r", if_job="check"))
    assert [method for method, _ in node.calls] == ["jobs.create", *["node.features"] * 2, *["jobs.create"] * 2]
