"""Runs the pods of a rendered Deployment in Podman, with the volumes, variables and probes that a kubelet provides."""

import os
import re

from api import responds


class Pod:
    def __init__(self, engine, network, objects, secrets, directory, address):
        self.name, self.address = directory.name, address
        (template,) = (item["spec"]["template"] for item in objects if item["kind"] == "Deployment")
        self.spec = template["spec"]
        (self.main,) = self.spec["containers"]
        self.files = secrets | {item["metadata"]["name"]: item["data"] for item in objects if "data" in item}
        self.volumes = {item["name"]: self.volume(item, directory / item["name"]) for item in self.spec["volumes"]}
        identity, limits = self.spec["securityContext"], self.main["securityContext"]
        self.container = engine.start(
            f"--hostname={self.name}", f"--ip={address}",
            *(f"--network-alias={name}" for name in headless_services(objects, template["metadata"]["labels"])),
            f"--user={identity['runAsUser']}:{identity['runAsGroup']}", f"--group-add={identity['fsGroup']}",
            f"--read-only={limits['readOnlyRootFilesystem']}", "--read-only-tmpfs=false", "--no-healthcheck",
            *(f"--cap-drop={name}" for name in limits["capabilities"]["drop"]),
            *([] if limits["allowPrivilegeEscalation"] else ["--security-opt=no-new-privileges"]),
            *(f"--env={name}={value}" for name, value in self.environment().items()),
            *(
                f"-v={self.volumes[mount['name']]}:{mount['mountPath']}:{'ro' if mount.get('readOnly') else 'rw'}"
                for mount in self.main["volumeMounts"]
            ),
            self.main["image"], *self.main["args"], network=network,
        )

    def volume(self, volume, path):
        group = self.spec["securityContext"]["fsGroup"]
        path.mkdir(parents=True)
        os.chown(path, 0, group)
        path.chmod(0o2777)
        if source := volume.get("configMap") or volume.get("secret"):
            (path / "..data").mkdir()
            for name, text in self.files[source.get("name") or source["secretName"]].items():
                (path / name).symlink_to(f"..data/{name}")
                (path / name).write_text(text)
                (path / name).chmod(source.get("defaultMode", 0o644))
        return path

    def environment(self):
        fields, values = {"metadata.name": self.name, "status.podIP": self.address}, {}
        for variable in self.main["env"]:
            text = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            values[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda match: values[match[1]], text)
        return values

    def url(self, scheme, port):
        (number,) = (item["containerPort"] for item in self.main["ports"] if item["name"] == port)
        return f"{scheme.lower()}://{self.address}:{number}"

    def passes(self, probe):
        assert self.container.inspect()["State"]["Running"], self.container.log()
        request = self.main[probe]["httpGet"]
        return responds(self.url(request["scheme"], request["port"]) + request["path"])

    def terminate(self):
        self.container.run(*self.main["lifecycle"]["preStop"]["exec"]["command"])
        self.container.signal("TERM")


def headless_services(objects, labels):
    """Yields the DNS names that include a pod from its start."""
    for service in (item for item in objects if item["kind"] == "Service"):
        spec = service["spec"]
        if spec.get("clusterIP") == "None" and spec.get("publishNotReadyAddresses"):
            if spec["selector"].items() <= labels.items():
                yield service["metadata"]["name"]
