"""A task's span is a child of its caller's."""

import json

from opentelemetry import baggage, context
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
from task_case import TaskCase
from traced_app import Change, app, carried, outer, patch, reveal, together

from hero_supervisor import JobFailed, testing

REMOTE = {"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "tracestate": "vendor=1"}


class TraceTests(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.connect(app)
        cls.start_worker("traced_app", "traced")
        cls.tracer = TracerProvider().get_tracer("test")

    def test_spans_form_a_chain(self):
        calls = []

        def submit(timeout):
            calls.append(outer.submit(timeout))
            return app.get(calls[-1].result(60))

        with self.tracer.start_as_current_span("request", TraceContextTextMapPropagator().extract(REMOTE)) as span:
            subtask = self.timed_out(submit)
        first, second = json.loads(calls[-1].logs()), json.loads(subtask.logs().removeprefix("started"))
        self.assertEqual((first["parent"], second["parent"]), (span.context.span_id, first["span"]))
        self.assertEqual((second["trace"], second["state"]), (span.context.trace_id, {"vendor": "1"}))
        self.assertEqual((first["status"], second["status"]), ("UNSET", "ERROR"))

    def test_baggage_reaches_a_subtask_but_no_other_call_or_schedule(self):
        token = context.attach(baggage.set_baggage("tenant", "a b"))
        call = carried.submit(1)
        with testing.recording() as queue:
            app.set_schedule("a", carried, [0], every="1h")
        context.detach(token)
        self.assertEqual(app.get(call.result(60)).result(60), {"tenant": "a b"})
        self.assertEqual((carried.submit(0).result(60), queue.schedules["a"]["job"]["env_vars"]), ({}, {}))

    def test_a_call_with_an_id_can_be_repeated_from_another_trace(self):
        for state in "vendor=1", "vendor=2":
            remote = TraceContextTextMapPropagator().extract({**REMOTE, "tracestate": state})
            with self.tracer.start_as_current_span("request", remote):
                call = patch.options(id="once").submit(Change())
        self.assertEqual(call.result(60), Change())

    def test_unset_fields_survive_a_node_and_the_masking_of_secrets(self):
        self.client.set_secret("traced", "token", "hunter2hunter2")
        call = patch.options(secret_env={"TOKEN": "token"}).submit(Change(title="x"))
        self.assertEqual(call.result(60).model_dump(exclude_unset=True), {"title": "x"})
        self.assertEqual(call.logs().splitlines()[0], "{'title': 'x'}")
        self.assertEqual(app.get(call.id).result(), {"title": "x", "body": None})

    def test_a_span_shows_no_secret(self):
        self.client.set_secret("traced", "token", "hunter2hunter2")
        self.assertRaises(JobFailed, reveal.options(secret_env={"TOKEN": "token"}).submit().result, 60)
        span = (self.directory / "reveal.span").read_text()
        self.assertIn("ValueError: bad token ***", span)
        self.assertNotIn("hunter2", span)

    def test_calls_in_one_process_keep_their_spans_and_baggage(self):
        self.add_runner("shared")
        calls = {}
        for tenant in "abcdef":
            token = context.attach(baggage.set_baggage("tenant", tenant))
            with self.tracer.start_as_current_span("request") as span:
                calls[tenant] = together.options(runner="shared").submit(6), span.context.span_id
            context.detach(token)
        self.start_worker("traced_app", "shared", "--async-concurrency", "6")
        for tenant, (call, parent) in calls.items():
            self.assertEqual((call.result(60), json.loads(call.logs())["parent"]), (tenant, parent))
