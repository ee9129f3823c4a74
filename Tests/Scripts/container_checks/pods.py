"""The StatefulSet's pod template and node.sh, under `podman kube play`.

No kubelet and no controller runs. This file does their part: it names the pods, gives each a claim and an address, and
asks the probes.
"""
import copy
import itertools
import json
import os

import deploy_files
from deployed_load import Load, consume, produce, wait_for_members
from harness import wait

from .engines import Container

NETWORK = "10.89.5"


class StatefulSet:
    def __init__(self, podman):
        documents = deploy_files.rendered("overlays/development")[1]
        self.maps = [each for each in documents if each["kind"] == "ConfigMap"]
        self.spec = next(each for each in documents if each["kind"] == "StatefulSet")["spec"]
        self.podman, self.folder, self.numbers, self.pods = podman, podman.folder(), itertools.count(10), {}
        podman("network", "create", f"--subnet={NETWORK}.0/24", "pods")

    def start(self, ordinal):
        """Each pod gets an address that none has had."""
        name, address = f"strata-{ordinal}", f"{NETWORK}.{next(self.numbers)}"
        full_name = f"{name}.{self.spec['serviceName']}.default.svc.cluster.local"
        spec = copy.deepcopy(self.spec["template"]["spec"])
        container, claim = spec["containers"][0], self.spec["volumeClaimTemplates"][0]["metadata"]["name"]
        if ordinal not in self.pods:
            self.podman("volume", "create", f"--opt=o=gid={spec['securityContext']['fsGroup']}", f"{claim}-{name}")
            os.chmod(self.podman("volume", "inspect", "--format={{.Mountpoint}}", f"{claim}-{name}").strip(), 0o2775)
        # podman would publish the ports on the host, and knows no names of ports in probes.
        for key in ("ports", "startupProbe", "livenessProbe", "readinessProbe"):
            del container[key]
        (self.folder / name).write_text(f"127.0.0.1 localhost\n{address} {full_name} {name}\n")
        container["volumeMounts"].append({"name": "hosts", "mountPath": "/etc/hosts"})
        spec["volumes"] += [{"name": "hosts", "hostPath": {"path": str(self.folder / name), "type": "File"}},
                            {"name": claim, "persistentVolumeClaim": {"claimName": f"{claim}-{name}"}}]
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {**spec, "hostname": name}}
        self.podman("kube", "play", "--no-hosts", f"--network=pods:ip={address},alias={full_name}", "-",
                    input="\n---\n".join(map(json.dumps, [*self.maps, pod])))
        self.pods[ordinal] = Container(self.podman, f"{name}-{container['name']}", address)

    def delete(self, part, ordinal):
        pod = self.pods[ordinal]
        self.podman("stop", "--time=30", pod.names)
        part.check(f"{pod.names} ends well", pod.facts()["State"]["ExitCode"] == 0, pod.log()[-400:])
        self.podman("pod", "rm", "--force", f"strata-{ordinal}")

    def wait_until_ready(self):
        container = self.spec["template"]["spec"]["containers"][0]
        for pod, probe in itertools.product(self.pods.values(), ("startupProbe", "livenessProbe", "readinessProbe")):
            path = container[probe]["httpGet"]["path"]
            wait(f"{pod.names} passes its {probe}", lambda pod=pod, path=path: pod.call("GET", path)[0] == 200)
        wait_for_members(self.pods[0], [f"strata-{ordinal}" for ordinal in self.pods])


def pods(part, engine):
    nodes = StatefulSet(engine.podman)
    count = nodes.spec["replicas"]
    for ordinal in range(count):
        nodes.start(ordinal)
    nodes.wait_until_ready()
    produce(nodes.pods[0].command, ":9092")
    load = Load(lambda: list(nodes.pods.values()))
    # One pod is replaced, the set grows, and then all are replaced at once.
    for deleted, started in (([1], [1]), ([], [count]), (range(count + 1), range(count + 1))):
        for ordinal in deleted:
            nodes.delete(part, ordinal)
        for ordinal in started:
            nodes.start(ordinal)
        nodes.wait_until_ready()
        written = len(load.acknowledged)
        part.eventually("writes go on", lambda written=written: len(load.acknowledged) > written + 20)
    consume(nodes.pods[count].command, ":9092")
    part.notes += [load.check(list(nodes.pods.values())), "no kubelet ran"]
