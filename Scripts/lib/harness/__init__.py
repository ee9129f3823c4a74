"""What the Python checks and scripts share. It needs only Python, and openssl for certificates.

| module   | has                                                    |
|----------|--------------------------------------------------------|
| nodes    | `Cluster` and `Node`, which run Server on loopback     |
| ports    | ports that no other check on this machine is using     |
| waiting  | the loop that waits for a condition                    |
| checks   | `Part`, which counts cases, and the main loop          |
| resp     | a connection that speaks Redis's protocol              |
| relay    | a relay that cuts a node off from its peers            |
| packages | other people's programs and Python clients             |
"""
from .checks import Part
from .nodes import LISTENERS, PASSWORD, STEADY_LEADER, Answer, Cluster, Node, basic, dev_certs, single_node
from .packages import ROOT
from .ports import HOST, free_port, fresh_source
from .waiting import LONG_WAIT_SECONDS, WAIT_SECONDS, Failure, poll, wait

__all__ = ["HOST", "LISTENERS", "LONG_WAIT_SECONDS", "PASSWORD", "ROOT", "STEADY_LEADER", "WAIT_SECONDS", "Answer",
           "Cluster", "Failure", "Node", "Part", "basic", "dev_certs", "free_port", "fresh_source", "poll",
           "single_node", "wait"]
