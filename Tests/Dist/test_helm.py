"""The Helm chart: lint, Kubernetes' schemas, and a cluster started from the rendered objects."""

import json
import secrets

import pytest
import yaml
from api import start_gated_job, wait_for_members
from containers import CACHE, ONLINE, ROOT, attempt, postgres_image, product_image, run, tool
from hero_supervisor import Client, Job
from live_nodes import wait_for
from pods import Pod

CHART = ROOT / "deploy/helm/hero-supervisor"
REQUIRED = "--set=image.repository=localhost/hero-supervisor,image.tag=test,existingSecret=keys"
OPTIONAL = (
    "--set=tlsSecret=tls,env[0].name=A,env[0].value=b,podAnnotations.a=b,nodeSelector.a=b,"
    "tolerations[0].operator=Exists,imagePullSecrets[0].name=a,config.jobs.slots=4,drainSeconds=0"
)


@pytest.fixture
def helm():
    return tool("helm", "kubernetes-helm")


def test_version_is_the_programs(binary):
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"] == run(binary, "--version")


@pytest.mark.parametrize("values", [[REQUIRED], [REQUIRED, OPTIONAL]], ids=["required", "optional"])
def test_lint_and_schemas(helm, values, tmp_path):
    validator = CACHE / "validator/bin/kubernetes-validate"
    if not validator.exists():
        run("/usr/bin/python3", "-m", "venv", CACHE / "validator")
        run(*ONLINE, validator.with_name("pip"), "install", "kubernetes-validate==1.*")
    run(helm, "lint", "--strict", CHART, *values)
    (tmp_path / "all.yaml").write_text(run(helm, "template", "hero", CHART, *values))
    assert run(validator, "--strict", tmp_path / "all.yaml").count("passed for resource") == 5


@pytest.mark.parametrize(
    "value", ["existingSecret=", "image.repository=", "replica=2", "drainSeconds=1m", "config.jobs.drain_seconds=9"]
)
def test_names_a_wrong_value(helm, value):
    refused = attempt(helm, "template", "hero", CHART, REQUIRED, "--set", value)
    assert refused.returncode != 0 and value.split("=")[0] in refused.stderr


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_pods_drain_and_are_disposable(helm, engine, binary, tmp_path, scheme):
    product_image()
    values = "--set=drainSeconds=600" + (",tlsSecret=tls" if scheme == "https" else "")
    objects = list(yaml.safe_load_all(run(helm, "template", "hero", CHART, REQUIRED, values)))
    network, addresses = engine.network("198.18.1.0/24"), [f"198.18.1.{number}" for number in range(11, 16)]
    key, password, ca = secrets.token_hex(32), secrets.token_hex(16), tmp_path / "ca"
    run(binary, "cluster", "certs", "init", "--out", ca)
    run(binary, "cluster", "certs", "issue", "api", "--authority", ca, *(f"--ip={address}" for address in addresses))
    files = {
        "keys": {
            "admin-key": key, "cluster-key": secrets.token_hex(32), "secrets-key": secrets.token_hex(32),
            "postgres-url": f"postgresql://hero:{password}@db/hero",
        },
        "tls": {"tls.crt": (ca / "api.pem").read_text(), "tls.key": (ca / "api.key").read_text()},
    }

    def start(addresses):
        pods = (Pod(engine, network, objects, files, tmp_path / f"hero-{ip[-2:]}", ip) for ip in addresses)
        return {pod.name: pod for pod in pods}

    def connect(pods):
        for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
            wait_for(probe, lambda probe=probe: all(pod.passes(probe) for pod in pods.values()))
        endpoints = [pod.url(scheme, "api") for pod in pods.values()]
        client = engine.enter_context(Client(endpoints, key, ca_file=str(ca / "ca.pem"), patience=60))
        wait_for_members(client, pods)
        return client

    pods = start(addresses[:3])
    engine.start(
        "--network-alias=db", "-e=POSTGRES_USER=hero", "-e=POSTGRES_DB=hero", f"-e=POSTGRES_PASSWORD={password}",
        postgres_image(), network=network,
    )
    client = connect(pods)
    client.create_schedule("yearly", {"runner": "default", "payload": "true"}, cron="0 0 1 1 *")
    job, name = start_gated_job(client, {name: pod.container for name, pod in pods.items()})
    leaving = pods.pop(name)
    assert "chmod" not in leaving.container.log()
    assert name in leaving.container.hero("cluster", "members", "--secret-file=/etc/hero-supervisor/secrets/admin-key")
    times = json.loads(leaving.files["hero"]["hero.json"])["jobs"]
    assert leaving.spec["terminationGracePeriodSeconds"] > times["drain_seconds"] + times["kill_grace_seconds"]

    leaving.terminate()
    wait_for("the pod to be unready", lambda: not leaving.passes("readinessProbe"))
    assert leaving.passes("livenessProbe")
    (leaving.volumes["tmp"] / "gate").touch()
    assert leaving.container.wait() == 0
    assert client.result(job, wait_seconds=120).strip() == name

    for pod in pods.values():
        pod.container.signal("KILL")
    client = connect(start(addresses[3:]))
    assert client.result(job).strip() == name
    assert [schedule["name"] for schedule in client.schedules()] == ["yearly"]
    assert client.run(Job("default", "echo again")) == "again\n"
