"""Runs the pods of rendered manifests as a kubelet would, each as a process on a host of namespace_hosts: with its
variables, account, volumes, probes and hook, and again when it ends. It enforces no network policy and no limit."""
import base64
import http.server
import json
import os
import re
import ssl
import subprocess
import tempfile
import threading
import time
from pathlib import Path

from harness import poll, wait
from namespace_hosts import GATEWAY, Host, call, run

# The longest delay of a late network.
DELAY_SECONDS = 12


class ClusterAPI(http.server.BaseHTTPRequestHandler):
    """Answers the one question that a pod asks Kubernetes: how many there are to be."""

    def do_GET(self):
        cluster = self.server.cluster
        path = f"/apis/apps/v1/namespaces/{cluster.namespace}/statefulsets/strata/scale"
        is_allowed = self.path == path and self.headers["Authorization"] == "Bearer secret"
        scale = {"kind": "Scale", "spec": {"replicas": cluster.replicas}, "status": {"replicas": 7}}
        self.send_response(200 if is_allowed else 403)
        self.end_headers()
        self.wfile.write(json.dumps(scale, indent=2).encode())

    def log_message(self, *_):
        pass


class Cluster:
    """The objects of one namespace, and the pods of its StatefulSet. With `is_late`, a new pod has no network until
    its program has started, as with a network plug-in that waits for the pod's published address."""

    def __init__(self, network, image, namespace, is_late=False):
        self.network, self.image, self.namespace, self.is_late = network, image, namespace, is_late
        self.objects, self.nodes, self.replicas = {}, [], 0
        self.account = network.work / "account"
        self.account.mkdir()
        key, certificate = network.work / "key", self.account / "ca.crt"
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=kubernetes",
            "-addext", f"subjectAltName=IP:{GATEWAY}", "-keyout", key, "-out", certificate)
        (self.account / "token").write_text("secret")
        (self.account / "namespace").write_text(namespace)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        server = http.server.ThreadingHTTPServer((GATEWAY, 443), ClusterAPI)
        server.socket, server.cluster = context.wrap_socket(server.socket, server_side=True), self
        network.serve(server)

    def apply(self, documents):
        self.objects.update({(each["kind"], each["metadata"]["name"]): each for each in documents})

    def template(self, kind, name):
        return self.objects[kind, name]["spec"]["template"]["spec"]

    def data(self, kind, name, is_optional):
        if is_optional and (kind, name) not in self.objects:
            return {}
        data = self.objects[kind, name]["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()} if kind == "Secret" else data

    def start_node(self, number):
        service = self.objects["StatefulSet", "strata"]["spec"]["serviceName"]
        names = f"strata-{number}.{service}.{self.namespace}.svc.cluster.local strata-{number}"
        pod = Pod(self, names, self.template("StatefulSet", "strata"))
        pod.start(self.is_late)
        if number == 0:
            # The service for clients.
            self.network.publish("strata", pod.host.address)
        return pod

    def scale(self, count):
        """As the controller does with `podManagementPolicy: Parallel`."""
        self.replicas = count
        self.nodes += [self.start_node(number) for number in range(len(self.nodes), count)]
        stops = [threading.Thread(target=pod.stop) for pod in self.nodes[count:]]
        for stop in stops:
            stop.start()
        for stop in stops:
            stop.join()
        del self.nodes[count:]
        for pod in self.nodes:
            pod.wait_until_ready()

    def roll(self):
        """A rolling update to the template that was applied last."""
        for number in reversed(range(len(self.nodes))):
            self.nodes[number].stop()
            self.nodes[number] = self.start_node(number)
            self.nodes[number].wait_until_ready()


class Pod:
    """A pod with one container. `fields` has the values of its `fieldRef` variables, beside its name."""

    def __init__(self, cluster, names, template, fields=None):
        self.cluster, self.name, self.template = cluster, names.split()[-1], template
        self.container = template["containers"][0]
        self.user = template["securityContext"]["runAsUser"]
        self.is_stopping, self.keeper = False, None
        self.environment = {
            **cluster.image.environment, "KUBERNETES_SERVICE_HOST": GATEWAY, "KUBERNETES_SERVICE_PORT": "443"}
        for source in self.container.get("envFrom", []):
            reference = source["configMapRef"]
            self.environment |= cluster.data("ConfigMap", reference["name"], reference.get("optional"))
        fields = {"metadata.name": self.name, **(fields or {})}
        for variable in self.container.get("env", []):
            self.environment[variable["name"]] = (
                self.expand(variable["value"]) if "value" in variable
                else fields[variable["valueFrom"]["fieldRef"]["fieldPath"]])
        self.volume = cluster.network.volume(self.name, self.user)
        mounts = {self.volume: cluster.image.folder, cluster.account: "/run/secrets/kubernetes.io/serviceaccount"}
        paths = {mount["name"]: mount["mountPath"] for mount in self.container["volumeMounts"]}
        for volume in template["volumes"]:
            if "emptyDir" not in volume:
                mounts[self.project(volume)] = paths[volume["name"]]
        self.host = Host(cluster.network, names, mounts)

    def expand(self, text):
        return re.sub(r"\$\((\w+)\)", lambda found: self.environment.get(found[1], found[0]), text)

    def project(self, volume):
        """Writes the files of a Secret or a ConfigMap. They belong to root and to the pod's `fsGroup`."""
        kind, source = ("Secret", volume["secret"]) if "secret" in volume else ("ConfigMap", volume["configMap"])
        folder = Path(tempfile.mkdtemp(dir=self.cluster.network.work))
        folder.chmod(0o755)
        name = source.get("secretName") or source["name"]
        for key, text in self.cluster.data(kind, name, source.get("optional")).items():
            (folder / key).write_text(text)
            (folder / key).chmod(source.get("defaultMode", 0o644))
            os.chown(folder / key, 0, self.template["securityContext"].get("fsGroup", 0))
        return folder

    def start(self, is_late=False, more=()):
        command = [self.expand(word) for word in [*self.container["command"], *more]]
        self.host.connect(not is_late)
        self.host.move()
        self.host.start(command, self.environment, self.user)
        if self.template.get("restartPolicy") != "Never":
            self.keeper = threading.Thread(target=self.keep, args=(command, is_late), daemon=True)
            self.keeper.start()

    def keep(self, command, is_late):
        if is_late:
            poll(lambda: self.host.program() == "strata", seconds=DELAY_SECONDS)
            time.sleep(1)
            self.host.connect(True)
        while not self.is_stopping and not self.cluster.network.is_closed:
            if self.host.process.poll() is not None:
                self.host.start(command, self.environment, self.user)
            time.sleep(0.5)

    def probe(self, name):
        """A kubelet sends no credentials, and takes any certificate."""
        request = self.container[name]["httpGet"]
        port = next(port["containerPort"] for port in self.container["ports"] if port["name"] == request["port"])
        tls = None
        if request.get("scheme") == "HTTPS":
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        return call(self.host.address, "GET", request["path"], tls=tls, port=port)[0] == 200

    def wait_until_ready(self):
        for name in ("startupProbe", "livenessProbe", "readinessProbe"):
            if name in self.container:
                wait(f"{self.name} passes its {name}", lambda name=name: self.probe(name))

    def command(self, *arguments):
        """What `kubectl exec` runs."""
        return self.host.command(arguments, self.environment, self.user)

    def stop(self):
        """Waits for the hook, or for the program if that ends first."""
        self.is_stopping = True
        self.keeper.join()
        with (self.cluster.network.work / f"{self.name}.preStop.log").open("a") as log:
            command = self.command(*self.container["lifecycle"]["preStop"]["exec"]["command"])
            hook = subprocess.Popen(command, stdout=log, stderr=log)
        wait(f"{self.name} may stop", lambda: hook.poll() is not None or self.host.process.poll() is not None)
        hook.terminate()
        hook.wait(timeout=30)
        self.host.stop()
        self.host.close()
