"""Results whose output is masked, truncated or not text, which are errors since 0.7.0."""

from live_nodes import KEY, Node

CAUSES = ("output_masked", "output_truncated", "output_not_text")


def with_partial_result(node, response, key=KEY):
    """Repeats a call that has refused such a result with `allow_partial`, which earlier releases do not know."""
    data = response.get("error", {}).get("data") or {}
    if data.get("cause") not in CAUSES:
        return response
    return node.respond("job.result", {"job_id": data["job"], "allow_partial": True}, key)


class PartialNode(Node):
    """Returns those results as the recording releases did."""

    def respond(self, method, params, key=KEY):
        response = super().respond(method, params, key)
        return response if "allow_partial" in params else with_partial_result(self, response, key)
