"""Runs a real kube-apiserver on loopback, for check-manifests and check-kubernetes. It needs no kubelet."""
import http.client
import secrets
import ssl
import subprocess

from deploy_files import PROGRAMS
from harness import WAIT_SECONDS, Failure, wait
from namespace_hosts import run


def launch(work, program, *arguments):
    """Starts one of the installed programs. Its output goes to PROGRAM.log in the folder `work`."""
    with (work / f"{program}.log").open("a") as log:
        return subprocess.Popen([PROGRAMS / program, *arguments], stdout=log, stderr=log)


def show_logs(work):
    for log in sorted(work.glob("*.log")):
        print(f"-- {log.name}\n" + "\n".join(log.read_text().splitlines()[-8:]))


class ApiServer:
    """Its files are in the folder `work`. Whoever has `token` may do everything."""

    def __init__(self, work, port):
        self.work, self.port, self.url = work, port, f"https://127.0.0.1:{port}"
        self.token, self.authority = secrets.token_hex(16), work / "certificates/apiserver.crt"
        self.process = None
        (work / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        run("openssl", "genrsa", "-out", work / "key", "2048")

    def start(self, *flags):
        """Returns when the server is ready. The flags must name its store."""
        work = self.work
        self.process = launch(
            work, "kube-apiserver", "--bind-address=127.0.0.1", f"--secure-port={self.port}",
            "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", f"--cert-dir={work}/certificates",
            f"--token-auth-file={work}/tokens", "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/16",
            f"--service-account-issuer={self.url}", f"--service-account-key-file={work}/key",
            f"--service-account-signing-key-file={work}/key", *flags)
        wait("the API server is ready", self.is_ready)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    @property
    def headers(self):
        return {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}

    def connection(self):
        context = ssl.create_default_context(cafile=self.authority)
        return http.client.HTTPSConnection("127.0.0.1", self.port, timeout=WAIT_SECONDS, context=context)

    def is_ready(self):
        if self.process.poll() is not None:
            raise Failure(f"the API server has ended with status {self.process.returncode}")
        try:
            connection = self.connection()
            connection.request("GET", "/readyz", headers={**self.headers, "Connection": "close"})
            with connection.getresponse() as answer:
                return answer.status == 200
        except (OSError, http.client.HTTPException):
            return False
