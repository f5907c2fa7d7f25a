"""Parameters that older nodes would refuse are sent only when they are set."""

from fake import FakeNode

from hero_supervisor import Client


def test_apply_config_adopts_and_disowns():
    with FakeNode({"config.apply": lambda params: {}}) as node, Client(node.endpoint, "key") as client:
        options = [{}, {"adopt": "former"}, {"disown": True}]
        for given in options:
            client.apply_config("shop", **given)
    always = {"name": "shop", "runners": [], "schedules": [], "dry_run": False, "prune": False}
    assert node.calls == [("config.apply", {**always, **given}) for given in options]


def test_rebalance_moves_services():
    with FakeNode({"cluster.rebalance": lambda params: {"moves": []}}) as node, Client(node.endpoint, "key") as client:
        client.rebalance()
        client.rebalance(services=True)
    assert [params for _, params in node.calls] == [{"dry_run": False}, {"dry_run": False, "services": True}]
