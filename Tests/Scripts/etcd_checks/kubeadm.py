"""kubeadm's preflight with three secured nodes as its external store, configured as Docs/Use/Etcd.md shows. Needs root.

The nodes and kubeadm share a network of their own that has only loopback. kubeadm finds no other program and no
container runtime, and makes a dry run, so it pulls no image and leaves the machine as it is.
"""
import json
import subprocess

from deploy_files import PROGRAMS, install_programs
from harness import WAIT_SECONDS, Cluster, Failure, Part, dev_certs
from namespace_hosts import own_network

from .servers import Plan

USER: str = "kubernetes"


def kubeadm(part: Part, _: Plan) -> None:
    install_programs()
    own_network()
    version: str = subprocess.check_output([PROGRAMS / "kubeadm", "version", "--output=short"], text=True).strip()
    part.notes.append(f"kubeadm {version}")
    with part.cluster(3, ["--history", "on"]) as cluster:
        dev_certs(cluster.certificates, "--user", USER)
        cluster.add_user(USER, ["read:key:/registry/*", "write:key:/registry/*"])
        complaints: list[str] = _preflight(cluster, version)
        part.check("the check of etcd passes", not complaints, complaints)
        # The last node shows that kubeadm asks them all.
        cluster.nodes[-1].flags += ["--etcd-version", "3.5.16"]
        cluster.nodes[-1].restart()
        complaints = _preflight(cluster, version)
        part.check("an older version is refused", len(complaints) == 1 and "3.5.16" in complaints[0], complaints)


def _preflight(cluster: Cluster, version: str) -> list[str]:
    """What kubeadm says against the store. Its other checks, which are about this machine, only warn."""
    folder, api = cluster.folder, "kubeadm.k8s.io/v1beta4"
    store: dict = {"endpoints": [f"https://{node.address('grpc')}" for node in cluster.nodes],
                   "caFile": str(cluster.authority), "certFile": f"{cluster.certificates}/{USER}.pem",
                   "keyFile": f"{cluster.certificates}/{USER}.key"}
    documents: list[dict] = [
        {"apiVersion": api, "kind": "InitConfiguration", "localAPIEndpoint": {"advertiseAddress": "192.0.2.1"},
         "nodeRegistration": {"name": "localhost", "criSocket": f"unix://{folder}/none", "imagePullPolicy": "Never"}},
        {"apiVersion": api, "kind": "ClusterConfiguration", "kubernetesVersion": version, "etcd": {"external": store},
         "apiServer": {"extraArgs": [{"name": "etcd-compaction-interval", "value": "0"}]}}]
    (folder / "kubeadm.yaml").write_text("\n---\n".join(map(json.dumps, documents)))
    done = subprocess.run(
        [PROGRAMS / "kubeadm", "init", "phase", "preflight", "--config", folder / "kubeadm.yaml", "--dry-run",
         "--ignore-preflight-errors=all", "--v=1"],
        env={"PATH": str(folder / "none"), "KUBEADM_INIT_DRYRUN_DIR": str(folder)}, stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT, text=True, timeout=3 * WAIT_SECONDS)
    if done.returncode != 0 or "validating the external etcd version" not in done.stdout:
        raise Failure(f"kubeadm has not checked etcd: {done.stdout[-350:]}")
    return [line.strip() for line in done.stdout.splitlines() if "[WARNING ExternalEtcd" in line]
