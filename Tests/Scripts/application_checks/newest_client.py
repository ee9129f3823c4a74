"""Apache Kafka's Java client uses the consumer protocol and reassignments; see NewestClient.java."""
import pathlib

from harness import Part
from kafka_checks.stage import Stage

from .connectors import JAVA_OPTIONS, java_with, tool


def java(part: Part) -> None:
    program, path = java_with(["kafka-clients-*", "slf4j-api-*"])
    source = pathlib.Path(__file__).with_name("NewestClient.java")
    with part.cluster(3, ["--kafka-session-timeout", 6000], tls="off") as cluster:
        lines = tool(program, *JAVA_OPTIONS, "-cp", path, source, Stage(cluster).settings.bootstrap, cwd=cluster.folder)
        for verdict, case, found in (line.split("\t") for line in lines.splitlines()):
            part.check(case, verdict == "holds", found)
