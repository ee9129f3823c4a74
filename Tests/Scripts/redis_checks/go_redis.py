"""Writes through go-redis's failover client. Debian and conda-forge have no package of that library, so this runs
SeaweedFS's filer, which contains version 9.18. The filer's call KvPut is one SET.

The filer fixes the library's settings: three retries, and a read timeout of 30 s. It has none for Sentinel's password,
so it signs in with a certificate.
"""
import contextlib
import json
import os
import pathlib
import subprocess
from collections.abc import Callable, Iterator

import grpc
from harness import HOST, ROOT, WAIT_SECONDS, Cluster, Failure, dev_certs, free_port, packages, wait

PACKAGE: str = "seaweedfs=4.18"


def _program() -> pathlib.Path:
    folder = pathlib.Path(os.environ.get("REDIS_CLIENTS") or ROOT / ".build/redis-clients").with_name("seaweedfs")
    packages.install_from_conda(folder, "bin/weed", [PACKAGE])
    return (folder / "bin/weed").resolve()


def _settings(cluster: Cluster, user: str | None) -> str:
    settings: dict[str, object] = {
        "enabled": True, "masterName": "strata", "addresses": [node.address("resp") for node in cluster.nodes]}
    if user:
        dev_certs(cluster.certificates, "--user", user)
        settings |= {"enable_tls": True, "ca_cert_path": str(cluster.authority),
                     "client_cert_path": str(cluster.certificates / f"{user}.pem"),
                     "client_key_path": str(cluster.certificates / f"{user}.key")}
    return "[redis2_sentinel]\n" + "".join(f"{name} = {json.dumps(value)}\n" for name, value in settings.items())


@contextlib.contextmanager
def writer(cluster: Cluster, user: str | None) -> Iterator[Callable[[bytes, bytes], None]]:
    """A function that sets a short key to a short value, or raises `Failure`."""
    def start(*words: str) -> None:
        process = subprocess.Popen([program, f"-logdir={folder}", *words, f"-ip={HOST}"], cwd=folder,
                                   env={"HOME": str(folder)}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        stack.callback(process.wait)
        stack.callback(process.kill)

    def put(key: bytes, value: bytes) -> None:
        try:
            # In Protobuf, the request has the fields 1 and 2, and the response is empty unless it has an error.
            error = call(bytes([0x0a, len(key), *key, 0x12, len(value), *value]), timeout=WAIT_SECONDS)
        except grpc.RpcError as failure:
            raise Failure(str(failure)) from None
        if error:
            raise Failure(error[2:].decode(errors="replace"))

    def answers() -> bool:
        with contextlib.suppress(Failure):
            put(b"go-redis", b"0")
            return True
        return False

    program, folder = _program(), cluster.folder / "seaweedfs"
    folder.mkdir()
    (folder / "filer.toml").write_text(_settings(cluster, user))
    master, master_grpc, filer, filer_grpc = (free_port() for _ in range(4))
    with contextlib.ExitStack() as stack:
        start("master", f"-port={master}", f"-port.grpc={master_grpc}", "-mdir=.", "-peers=none", "-telemetry=false")
        start("filer", f"-port={filer}", f"-port.grpc={filer_grpc}", f"-master={HOST}:{master}.{master_grpc}",
              "-localSocket=filer.sock")
        channel = stack.enter_context(grpc.insecure_channel(
            f"{HOST}:{filer_grpc}", [("grpc.enable_http_proxy", 0), ("grpc.max_reconnect_backoff_ms", 200)]))
        call = channel.unary_unary("/filer_pb.SeaweedFiler/KvPut")
        wait("SeaweedFS's filer", answers)
        yield put
