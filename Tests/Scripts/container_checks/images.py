"""Makes the images that the Dockerfile and compose.yaml name, and then builds the Dockerfile as it is shipped.

Builds have no network. So the base image holds each Debian package that they install, and names no other source.
"""
import json
import pathlib
import re
import shutil
import subprocess
import sys

import deploy_files
from harness import ROOT, Failure, packages
from namespace_hosts import run

from . import engines

DOWNLOADS = ROOT / ".build" / "container-downloads"
STRATA = "docker.io/library/strata"
SYSTEMD = "localhost/systemd"
SYSTEMD_PACKAGES = ["systemd", "systemd-sysv", "dbus", "curl", "adduser"]
COMPILER_PACKAGES = [
    "binutils", "gcc", "git", "libc6-dev", "libcurl4-openssl-dev", "libedit2", "libncurses6", "libsqlite3-0",
    "libstdc++-12-dev", "libxml2-dev", "tzdata"]
# The given programs load Swift's libraries, so these go into the image with them.
STAND_IN = """#!/bin/sh
case "$*" in
*--show-bin-path*) echo /built ;;
*Programs*) mkdir -p /image && xargs --no-run-if-empty cp --parents --target-directory=/image </built/libraries ;;
esac
"""


def say(text):
    print(f"** {text}", file=sys.stderr, flush=True)


def install(names):
    return f"RUN apt-get update && apt-get install --yes --no-install-recommends {' '.join(names)}"


def download(release, names):
    """A small Debian and the packages, once."""
    stamp, wanted = DOWNLOADS / "packages.txt", " ".join([release, *sorted(set(names))])
    with packages.locked(DOWNLOADS):
        if stamp.exists() and stamp.read_text() == wanted:
            return
        say(f"fetching Debian {release} into {DOWNLOADS}")
        shutil.rmtree(DOWNLOADS, ignore_errors=True)
        (DOWNLOADS / "mirror").mkdir(parents=True)
        fetch = f'chroot "$1" apt-get install --yes --download-only --no-install-recommends {" ".join(names)}'
        subprocess.run([
            "mmdebstrap", "--quiet", "--variant=minbase", "--dpkgopt=force-unsafe-io",
            f"--customize-hook={fetch} >/dev/null", "--customize-hook=sync-out /var/cache/apt/archives mirror", release,
            "debian.tar"], cwd=DOWNLOADS, check=True)
        for file in DOWNLOADS.glob("mirror/*%3a*"):
            file.rename(file.with_name(file.name.replace("%3a", "-")))
        run("sh", "-c", 'cd "$0" && dpkg-scanpackages . >Packages', DOWNLOADS / "mirror")
        stamp.write_text(wanted)


def derive(podman, tag, base, *instructions, files=None):
    """`files` maps paths in the image to files and folders of this machine, or to texts."""
    if podman.has(tag):
        return
    say(f"making {tag} locally")
    context = podman.folder()
    (context / "root").mkdir()
    for path, source in (files or {}).items():
        target = context / "root" / path.lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        if isinstance(source, str):
            target.write_text(source)
            target.chmod(0o755)
        else:
            run("sh", "-c", 'cp --archive --link -T "$0" "$1" || cp --archive -T "$0" "$1"', source.resolve(), target)
    (context / "Dockerfile").write_text("\n".join([f"FROM {base}", "COPY root/ /", *instructions, ""]))
    podman.build(tag, "--layers=false", context)
    shutil.rmtree(context)


def stand_in(server):
    """The files of an image whose `swift` compiles nothing."""
    programs = [server, server.with_name("LoadGen")]
    libraries = sorted(set(re.findall(r"=> (\S*/swift/\S+) ", run("ldd", *programs))))
    return {
        "/built/Server": programs[0], "/built/LoadGen": programs[1], "/built/libraries": "\n".join(libraries),
        "/usr/local/bin/swift": STAND_IN, "/usr/local/bin/swiftc": STAND_IN,
        **{library: pathlib.Path(library) for library in libraries}}


def toolchain():
    """The files of an image with this machine's Swift, whose git finds the package's dependencies without a network."""
    home = pathlib.Path(json.loads(run("swiftc", "-print-target-info"))["paths"]["runtimeResourcePath"]).parents[1]
    if home == pathlib.Path("/usr"):
        raise Failure("--compile needs a Swift that is installed in a folder of its own")
    run("swift", "package", "--package-path", ROOT, "resolve")
    repositories, settings = ROOT / ".build" / "repositories", "[safe]\ndirectory = *\n"
    for folder in (file.parent for file in repositories.glob("*/config")):
        address = run("git", "config", f"--file={folder}/config", "remote.origin.url").strip().removesuffix(".git")
        settings += f'[url "/dependencies/{folder.name}"]\ninsteadOf = {address}\ninsteadOf = {address}.git\n'
    return {"/toolchain/usr": home, "/dependencies": repositories, "/etc/gitconfig": settings}


def copy(image, source, target):
    if not target.has(image):
        run("sh", "-c", '"$0" save "$2" | "$1" load', source.name, target.name, image)


def prepare(options):
    """Returns the engine, which has the image `strata`. This process has left the machine's network then."""
    dockerfile, services = deploy_files.Image(), deploy_files.composed()["services"]
    swift, debian = (f"docker.io/library/{name}" for name in dockerfile.bases)
    prometheus, grafana = (f"docker.io/{services[name]['image']}" for name in ("prometheus", "grafana"))
    download(re.search(r":(\w+)-slim", debian)[1], dockerfile.packages + SYSTEMD_PACKAGES + COMPILER_PACKAGES)
    podman = engines.private_podman(options.inside)
    compiler = toolchain() if options.compile and not podman.has(swift) else stand_in(pathlib.Path(options.server))
    if options.pull:
        podman("pull", prometheus, grafana)
    engine = engines.start_offline(podman)
    if not podman.has("localhost/debian"):
        podman("import", DOWNLOADS / "debian.tar", "localhost/debian")
    derive(podman, debian, "localhost/debian", "ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin", files={
        "/mirror": DOWNLOADS / "mirror", "/etc/apt/sources.list": "deb [trusted=yes] file:/mirror ./\n"})
    derive(podman, prometheus, debian, "RUN install --directory --owner=nobody /prometheus", "USER nobody",
           "VOLUME /prometheus", 'ENTRYPOINT ["prometheus"]',
           files={"/usr/bin/prometheus": pathlib.Path(shutil.which("prometheus"))})
    derive(podman, SYSTEMD, debian, install(SYSTEMD_PACKAGES), 'CMD ["/sbin/init"]')
    derive(podman, swift, debian, install(COMPILER_PACKAGES if options.compile else ["binutils"]),
           "ENV PATH=/toolchain/usr/bin:$PATH", files=compiler)
    for image in filter(podman.has, (debian, swift, prometheus, grafana)):
        copy(image, podman, engine)
    if not engine.has(STRATA):
        say("building the Dockerfile, with " + ("this machine's Swift" if options.compile else "the given programs"))
        commit = run("git", "-C", ROOT, "describe", "--always", "--abbrev=40", "--exclude=*", "--dirty=+").strip()
        engine.build(STRATA, "--file=Deploy/docker/Dockerfile", f"--build-arg=STRATA_COMMIT={commit}", ".",
                     capture_output=not options.compile, cwd=ROOT)
    copy(STRATA, engine, podman)
    say(f"{engine('--version').strip()} runs {engine('run', '--rm', 'strata', '--version').strip()}")
    return engine
