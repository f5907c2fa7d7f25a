"""Parameters that older nodes would refuse are sent only when they are set."""

from fake import FakeNode

from hero_supervisor import Client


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
