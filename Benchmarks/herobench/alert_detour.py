"""How late an alert is when the node that raises it is cut off from the receiver."""

import argparse
import http.server
import itertools
import threading
import time
from typing import Any

from aiosmtpd.controller import Controller  # type: ignore[import-not-found]
from hosts import ADDRESSES, Host, Network
from live_nodes import STORES, Sandbox, wait_for

from . import quick

TARGET_SECONDS = 30
RECEIVER = ADDRESSES["db"]
FAULTS = {
    "rejected": "tcp dport { 25, 80 } reject with tcp reset",
    "dropped": "tcp sport { 25, 80 } drop",
    "dns": "udp dport 53 drop",
}
WEBHOOKS = {
    "control": f"--url http://{RECEIVER}:81/control",
    "json": "--url http://db/json",
    "chat": "--url http://db/chat --format slack",
    "mail": "--url smtp://db --from hero@shop --to ops@shop",
}


def listen(sandbox: Sandbox) -> dict[str, float]:
    """Starts the receivers. The result fills with the time of each webhook's first message."""
    arrivals: dict[str, float] = {}

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            arrivals.setdefault(self.path[1:], time.monotonic())
            self.send_response_only(204)
            self.end_headers()

    class Mailbox:
        async def handle_DATA(self, *_: Any) -> str:
            arrivals.setdefault("mail", time.monotonic())
            return "250 OK"

    for port in (80, 81):
        server = sandbox.enter_context(http.server.ThreadingHTTPServer((RECEIVER, port), Handler))
        threading.Thread(target=server.serve_forever).start()
        sandbox.callback(server.shutdown)
    controller = Controller(Mailbox(), RECEIVER, 25, server_hostname="db", ready_timeout=60)
    controller.start()
    sandbox.callback(controller.stop)
    return arrivals


def cut_off(host: Host, fault: str) -> None:
    # A packet that is dropped on its way in causes no local error.
    hook = "output" if fault == "rejected" else "input"
    host.run("nft -f -", f"table ip cut {{\nchain c {{\ntype filter hook {hook} priority 0\n{FAULTS[fault]}\n}}\n}}\n")
    if fault == "dns":
        host.write("/etc/hosts", host.run("grep -v ' db$' /etc/hosts") + "\n")
        host.write("/etc/resolv.conf", "nameserver 127.0.0.1\noptions timeout:30\n")


def measure(binary: str, store: str, fault: str) -> float:
    """Returns the longest delay behind a control webhook, which n1 still reaches."""
    with Sandbox() as sandbox:
        n1, _, n3 = Network(sandbox, binary).cluster(store)
        arrivals = listen(sandbox)
        cut_off(n1, fault)
        for name, options in WEBHOOKS.items():
            n1.run(f"hero-supervisor webhook create {name} {options} --allow-private --event node.failed")
        n3.kill()
        wait_for(lambda: f"all alerts; got {list(arrivals)}", lambda: len(arrivals) == len(WEBHOOKS))
        delays = {name: max(0.0, arrivals[name] - arrivals["control"]) for name in WEBHOOKS if name != "control"}
        print(f"{store}, {fault}:", ", ".join(f"{name} {delay:.1f} s" for name, delay in delays.items()), flush=True)
        return max(delays.values())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--store", choices=STORES, action="append")
    parser.add_argument("--fault", choices=list(FAULTS), action="append")
    options = quick.parse(parser)
    stores, faults = options.store or STORES, options.fault or FAULTS
    cases = zip(itertools.cycle(stores), faults) if options.quick else itertools.product(stores, faults)
    worst = max(measure(options.binary, *case) for case in cases)
    if worst > TARGET_SECONDS:
        quick.missed_target(options, f"an alert was {worst:.1f} s late; the target is at most {TARGET_SECONDS}")


if __name__ == "__main__":
    main()
