# For a host that can't reach the addresses of containers, as with Docker Desktop and engines without root:
#     docker compose --file compose.yaml --file Deploy/docker/desktop.yaml up --detach
# Each node advertises a name that leads to loopback on the host (RFC 6761) and to the node in the network. So its gRPC
# and RESP ports are its own, and are published under the same numbers.
#
# podman copies the host's /etc/hosts into containers, where those names may lead to loopback. So the containers get
# lines of their own in front, and RESOLV_MULTI makes the C library take only the first line of a name.
x-names: &names
  - node1.localhost:${NODE_NETWORK:-10.92.92}.11
  - node2.localhost:${NODE_NETWORK:-10.92.92}.12
  - node3.localhost:${NODE_NETWORK:-10.92.92}.13
  - node4.localhost:${NODE_NETWORK:-10.92.92}.14
  - node5.localhost:${NODE_NETWORK:-10.92.92}.15
  - node6.localhost:${NODE_NETWORK:-10.92.92}.16
  - node7.localhost:${NODE_NETWORK:-10.92.92}.17

services:
  node1:
    extra_hosts: *names
    environment:
      RESOLV_MULTI: "off"
      STRATA_ADVERTISE: node1.localhost
      STRATA_PEERS: node2:9192,node3:9292,node4:9392,node5:9492
    networks:
      default: {aliases: [node1.localhost]}

  node2:
    extra_hosts: *names
    environment:
      RESOLV_MULTI: "off"
      STRATA_ADDRESS: 0.0.0.0:9192
      STRATA_RESP: 0.0.0.0:6380
      STRATA_ADVERTISE: node2.localhost
      STRATA_PEERS: node1:9092,node3:9292,node4:9392,node5:9492
    networks:
      default: {aliases: [node2.localhost]}
    ports: ["127.0.0.1:9192:9192", "127.0.0.1:6380:6380"]

  node3:
    extra_hosts: *names
    environment:
      RESOLV_MULTI: "off"
      STRATA_ADDRESS: 0.0.0.0:9292
      STRATA_RESP: 0.0.0.0:6381
      STRATA_ADVERTISE: node3.localhost
      STRATA_PEERS: node1:9092,node2:9192,node4:9392,node5:9492
    networks:
      default: {aliases: [node3.localhost]}
    ports: ["127.0.0.1:9292:9292", "127.0.0.1:6381:6381"]

  node4:
    extra_hosts: *names
    environment:
      RESOLV_MULTI: "off"
      STRATA_ADDRESS: 0.0.0.0:9392
      STRATA_RESP: 0.0.0.0:6382
      STRATA_ADVERTISE: node4.localhost
      STRATA_PEERS: node1:9092,node2:9192,node3:9292,node5:9492
    networks:
      default: {aliases: [node4.localhost]}
    ports: ["127.0.0.1:9392:9392", "127.0.0.1:6382:6382"]

  node5:
    extra_hosts: *names
    environment:
      RESOLV_MULTI: "off"
      STRATA_ADDRESS: 0.0.0.0:9492
      STRATA_RESP: 0.0.0.0:6383
      STRATA_ADVERTISE: node5.localhost
      STRATA_PEERS: node1:9092,node2:9192,node3:9292,node4:9392
    networks:
      default: {aliases: [node5.localhost]}
    ports: ["127.0.0.1:9492:9492", "127.0.0.1:6383:6383"]

  node6:
    extra_hosts: *names
    environment:
      RESOLV_MULTI: "off"
      STRATA_ADDRESS: 0.0.0.0:9592
      STRATA_RESP: 0.0.0.0:6384
      STRATA_ADVERTISE: node6.localhost
      STRATA_PEERS: node1:9092,node2:9192,node3:9292
    networks:
      default: {aliases: [node6.localhost]}
    ports: ["127.0.0.1:9592:9592", "127.0.0.1:6384:6384"]

  node7:
    extra_hosts: *names
    environment:
      RESOLV_MULTI: "off"
      STRATA_ADDRESS: 0.0.0.0:9692
      STRATA_RESP: 0.0.0.0:6385
      STRATA_ADVERTISE: node7.localhost
      STRATA_PEERS: node1:9092,node2:9192,node3:9292
    networks:
      default: {aliases: [node7.localhost]}
    ports: ["127.0.0.1:9692:9692", "127.0.0.1:6385:6385"]

  loadgen:
    extra_hosts: *names
    environment:
      RESOLV_MULTI: "off"
