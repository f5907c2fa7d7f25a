"""The Helm chart: lint, Kubernetes' schemas, and a cluster started from the rendered objects."""

import json
import re
import secrets
import shutil

import pytest
import yaml
from api import start_gated_job, wait_for_members
from containers import CACHE, ONLINE, ROOT, attempt, postgres_image, product_image, run, tool
from hero_supervisor import Client, Job
from live_nodes import wait_for
from pods import Pod

CHART = ROOT / "deploy/helm/hero-supervisor"
REQUIRED = "--set=image.repository=localhost/hero-supervisor,image.tag=test,existingSecret=keys"
ALL_VALUES = ROOT / "Tests/Python/Dist/helm-values.yaml"
OPTIONAL = (
    "--set=tlsSecret=tls,env[0].name=A,env[0].value=b,podAnnotations.a=b,nodeSelector.a=b,"
    "tolerations[0].operator=Exists,imagePullSecrets[0].name=a,config.jobs.slots=4,drainSeconds=0"
)


@pytest.fixture
def helm():
    return tool("helm", "kubernetes-helm")


def render(helm, *values, chart=CHART, **options):
    """Returns the objects by "KIND/NAME"."""
    objects = filter(None, yaml.safe_load_all(run(helm, "template", "hero", chart, *values, **options)))
    return {f"{item['kind']}/{item['metadata']['name']}": item for item in objects}


def image(deployment):
    return deployment["spec"]["template"]["spec"]["containers"][0]["image"]


def test_version_is_the_programs(binary):
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"] == run(binary, "--version")


@pytest.mark.parametrize(
    "values, count", [([REQUIRED], 5), ([REQUIRED, OPTIONAL, f"--values={ALL_VALUES}"], 7)], ids=["required", "all"]
)
def test_lint_and_schemas(helm, values, count, tmp_path):
    validator = CACHE / "validator/bin/kubernetes-validate"
    if not validator.exists():
        run("/usr/bin/python3", "-m", "venv", CACHE / "validator")
        run(*ONLINE, validator.with_name("pip"), "install", "kubernetes-validate==1.*")
    run(helm, "lint", "--strict", CHART, *values)
    (tmp_path / "all.yaml").write_text(run(helm, "template", "hero", CHART, *values))
    assert run(validator, "--strict", tmp_path / "all.yaml").count("passed for resource") == count


def test_values_reach_the_objects(helm):
    values, objects = yaml.safe_load(ALL_VALUES.read_text()), render(helm, REQUIRED, f"--values={ALL_VALUES}")
    assert {item["metadata"]["labels"]["team"] for item in objects.values()} == {"7"}
    assert {name.split("/")[1] for name in objects} == {"jobs", "jobs-seeds"}
    assert json.loads(objects["ConfigMap/jobs"]["data"]["hero.json"])["cluster"]["seeds"] == ["jobs-seeds:7946"]
    assert objects["PodDisruptionBudget/jobs"]["spec"]["maxUnavailable"] == "34%"
    assert objects["ServiceAccount/jobs"]["metadata"]["annotations"] == {"role": "reports"}
    assert objects["Ingress/jobs"]["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"] == "jobs"
    service, template = objects["Service/jobs"], objects["Deployment/jobs"]["spec"]["template"]
    assert service["metadata"]["annotations"] == {"internal": "true"}
    assert service["spec"]["ports"][0]["nodePort"] == 30082
    for key in ("loadBalancerClass", "loadBalancerSourceRanges", "externalTrafficPolicy"):
        assert service["spec"][key] == values["service"][key]
    assert (service["spec"]["selector"] | {"spot": "false"}).items() <= template["metadata"]["labels"].items()

    pod = template["spec"]
    node, *sidecars = pod["containers"]
    for key in ("affinity", "initContainers", "topologySpreadConstraints", "priorityClassName", "hostAliases"):
        assert pod[key] == values[key]
    assert (pod["serviceAccountName"], pod["automountServiceAccountToken"]) == ("jobs", True)
    assert "runAsUser" not in pod["securityContext"] and pod["securityContext"]["fsGroup"] == 1000680000
    assert not node["securityContext"]["readOnlyRootFilesystem"] and node["securityContext"]["capabilities"]
    assert (sidecars, node["envFrom"]) == (values["extraContainers"], values["envFrom"])
    assert (pod["volumes"][-1:], node["volumeMounts"][-1:]) == (values["extraVolumes"], values["extraVolumeMounts"])
    assert node["env"][-2:] == [{"name": "BUILD", "value": "20240131"}, values["env"][1]]


def test_pods_stay_in_the_service_for_the_node_lease(helm):
    for values, lease in ([], 120), (["--set=config.store.postgres.lease_seconds=240"], 240):
        [node] = render(helm, REQUIRED, *values)["Deployment/hero"]["spec"]["template"]["spec"]["containers"]
        assert node["readinessProbe"]["periodSeconds"] * node["readinessProbe"]["failureThreshold"] == lease


@pytest.mark.parametrize("text, seconds", [
    ("2m", 120), ("1min 30s", 90), ("0.05 Hours", 180), ("9000ms", 9), ("7.5", 7.5),
])
def test_durations_mean_what_they_mean_to_the_node(helm, text, seconds):
    variable = f"env[0].name=HERO_STORE_POSTGRES_LEASE_SECONDS,env[0].value={text}"
    for lease in f"config.store.postgres.lease_seconds={text}", variable:
        objects = render(helm, REQUIRED, f"--set={lease},drainSeconds={text},killGraceSeconds={text}")
        pod = objects["Deployment/hero"]["spec"]["template"]["spec"]
        probe = pod["containers"][0]["readinessProbe"]
        assert seconds <= probe["periodSeconds"] * probe["failureThreshold"] < seconds + probe["periodSeconds"]
        assert pod["terminationGracePeriodSeconds"] == 2 * seconds + 25
        times = json.loads(objects["ConfigMap/hero"]["data"]["hero.json"])["jobs"]
        assert times == {"drain_seconds": seconds, "kill_grace_seconds": seconds}


def test_image_tags(helm):
    required, digest = "--set=image.repository=hero,existingSecret=keys", "sha256:" + "a" * 64
    for flag, expected in {
        "--set=image.tag=1234": ":1234", "--set=image.tag=0": ":0", "--set=image.tag=1.10": ":1.10",
        "--values=-": ":20240131", f"--set=image.digest={digest}": f"@{digest}",
    }.items():
        objects = render(helm, required, flag, input="image: {tag: 20240131}")
        assert image(objects["Deployment/hero"]) == "hero" + expected
    for inexact in ("1.0", "1.10", "12345678901234567"):
        refused = attempt(helm, "template", CHART, required, "--values=-", input=f"image: {{tag: {inexact}}}")
        assert refused.returncode != 0 and "tag" in refused.stderr


def test_as_a_dependency(helm, tmp_path):
    shutil.copytree(CHART, tmp_path / "charts/hero-supervisor")
    dependency = {"name": "hero-supervisor", "version": "*", "alias": "jobs", "condition": "jobs.enabled"}
    parent = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": [dependency]}
    (tmp_path / "Chart.yaml").write_text(json.dumps(parent))
    assert render(helm, "--set=jobs.enabled=false", chart=tmp_path) == {}
    values = "enabled=true fullnameOverride=shop-jobs existingSecret=keys image.repository=hero image.tag=7".split()
    objects = render(helm, "--set=global.a=b", *(f"--set=jobs.{value}" for value in values), chart=tmp_path)
    assert image(objects["Deployment/shop-jobs"]) == "hero:7"


def test_renders_with_the_defaults_of_0_2_0(helm, tmp_path):
    """`helm upgrade --reuse-values` uses them instead of the new chart's."""
    chart = shutil.copytree(CHART, tmp_path / "chart")
    (chart / "values.yaml").write_text(run("git", "-C", CHART, "show", "ac63b3cb:./values.yaml"))
    assert render(helm, REQUIRED, chart=chart) == render(helm, REQUIRED)


@pytest.mark.parametrize("value", [
    "existingSecret=", "image.repository=", "replica=2", "drainSeconds=soon", "config.jobs.drain_seconds=9",
    "drainSeconds=2d", "killGraceSeconds=1M", "killGraceSeconds=5s1m", "config.store.postgres.lease_seconds=2 moons",
    "ingress.enabled=true", "maxUnavailable=half", "fullnameOverride=A_b", r"podLabels.app\.kubernetes\.io/name=a",
])
def test_names_a_wrong_value(helm, value):
    refused = attempt(helm, "template", "hero", CHART, REQUIRED, "--set", value)
    assert refused.returncode != 0 and value.split("=")[0].replace("\\", "") in refused.stderr


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_pods_drain_and_are_disposable(helm, engine, binary, tmp_path, scheme):
    product_image()
    values = "--set=drainSeconds=600" + (",tlsSecret=tls,config.jobs.confine=true" if scheme == "https" else "")
    memory_limit = re.search(r"```yaml\n(config:.*?)```", (ROOT / "docs/operations/kubernetes.md").read_text(), re.S)[1]
    objects = list(render(helm, REQUIRED, values, "--values=-", input=memory_limit).values())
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
    assert "MemoryError" in client.run(Job("default", "! python3 -c 'bytearray(2 << 30)' 2>&1"))
    read = client.run(Job("default", "cat /etc/hero-supervisor/secrets/admin-key 2>&1 || true"))
    assert ("Permission denied" if scheme == "https" else key) in read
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
