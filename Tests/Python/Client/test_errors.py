"""The hint that an error gives when the node does not know what the client has sent."""

import pytest
from both import CLIENTS
from fake import FakeNode

from hero_supervisor import InvalidParams, MethodNotFound

HINT = "; the node may be older than this program"


@pytest.mark.parametrize("make", CLIENTS.values(), ids=CLIENTS)
@pytest.mark.parametrize(
    ("sent", "hint"),
    [
        (MethodNotFound(-32601, "no"), HINT),
        (InvalidParams(-32602, "no", {"cause": "unknown_parameter", "field": "params.new"}), HINT),
        (InvalidParams(-32602, "unknown field", {"cause": "invalid_params", "field": "params.limit"}), ""),
    ],
    ids=["method", "parameter", "value"],
)
def test_only_an_unknown_method_or_parameter_hints_at_an_older_node(make, sent, hint):
    def refuse(params):
        raise sent

    with FakeNode({"jobs.query": refuse}) as node, make(node.endpoint, "") as client:
        with pytest.raises(type(sent)) as raised:
            client.call("jobs.query", {})
    assert (str(raised.value), raised.value.message) == (f"{sent.message} ({sent.code}){hint}", sent.message)
