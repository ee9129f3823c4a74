# Five nodes on one machine, watched by Prometheus (http://localhost:9090) and Grafana (http://localhost:3000, where the
# first login is admin/admin). The compose.yaml at the repository's root includes this file:
#     docker compose up --detach
#     docker compose run --rm loadgen
# The profile `more` has two nodes that join later. Docs/Run/Deployment.md says how to add and remove them.
#
# A client of topics calls each partition's leader at the address that this node advertises. Only the network resolves
# the nodes' names, so each advertises a fixed IP address, which a Linux host reaches too. If 10.92.92.0/24 is taken,
# set NODE_NETWORK to three other numbers. If the engine runs in a virtual machine or without root, add desktop.yaml.
x-image: &image
  image: strata
  # The service node1 builds this image.
  pull_policy: never

x-node: &node
  <<: *image
  restart: unless-stopped
  stop_grace_period: 15s

x-settings: &settings
  STRATA_INSECURE_LISTEN: "true"
  # HTTP refuses other names than these, localhost, IP addresses and names without a dot, such as node1.
  STRATA_HOST_NAMES: "host.docker.internal,host.containers.internal"
  # etcd's clients need history.
  STRATA_HISTORY: "on"

services:
  node1:
    <<: *node
    build:
      context: ../..
      dockerfile: Deploy/docker/Dockerfile
    environment:
      <<: *settings
      STRATA_ID: node1
      STRATA_ADVERTISE: ${NODE_NETWORK:-10.92.92}.11
      STRATA_PEERS: node2:9092,node3:9092,node4:9092,node5:9092
    networks:
      default: {ipv4_address: "${NODE_NETWORK:-10.92.92}.11"}
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:8080:8080", "127.0.0.1:6379:6379"]
    volumes: ["node1:/var/lib/strata"]

  node2:
    <<: *node
    environment:
      <<: *settings
      STRATA_ID: node2
      STRATA_ADVERTISE: ${NODE_NETWORK:-10.92.92}.12
      STRATA_PEERS: node1:9092,node3:9092,node4:9092,node5:9092
    networks:
      default: {ipv4_address: "${NODE_NETWORK:-10.92.92}.12"}
    volumes: ["node2:/var/lib/strata"]

  node3:
    <<: *node
    environment:
      <<: *settings
      STRATA_ID: node3
      STRATA_ADVERTISE: ${NODE_NETWORK:-10.92.92}.13
      STRATA_PEERS: node1:9092,node2:9092,node4:9092,node5:9092
    networks:
      default: {ipv4_address: "${NODE_NETWORK:-10.92.92}.13"}
    volumes: ["node3:/var/lib/strata"]

  node4:
    <<: *node
    environment:
      <<: *settings
      STRATA_ID: node4
      STRATA_ADVERTISE: ${NODE_NETWORK:-10.92.92}.14
      STRATA_PEERS: node1:9092,node2:9092,node3:9092,node5:9092
    networks:
      default: {ipv4_address: "${NODE_NETWORK:-10.92.92}.14"}
    volumes: ["node4:/var/lib/strata"]

  node5:
    <<: *node
    environment:
      <<: *settings
      STRATA_ID: node5
      STRATA_ADVERTISE: ${NODE_NETWORK:-10.92.92}.15
      STRATA_PEERS: node1:9092,node2:9092,node3:9092,node4:9092
    networks:
      default: {ipv4_address: "${NODE_NETWORK:-10.92.92}.15"}
    volumes: ["node5:/var/lib/strata"]

  node6:
    <<: *node
    profiles: [more]
    environment:
      <<: *settings
      STRATA_ID: node6
      STRATA_ADVERTISE: ${NODE_NETWORK:-10.92.92}.16
      STRATA_PEERS: node1:9092,node2:9092,node3:9092
      STRATA_JOIN: "true"
    networks:
      default: {ipv4_address: "${NODE_NETWORK:-10.92.92}.16"}
    volumes: ["node6:/var/lib/strata"]

  node7:
    <<: *node
    profiles: [more]
    environment:
      <<: *settings
      STRATA_ID: node7
      STRATA_ADVERTISE: ${NODE_NETWORK:-10.92.92}.17
      STRATA_PEERS: node1:9092,node2:9092,node3:9092
      STRATA_JOIN: "true"
    networks:
      default: {ipv4_address: "${NODE_NETWORK:-10.92.92}.17"}
    volumes: ["node7:/var/lib/strata"]

  # Starts only with `docker compose run`, whose extra arguments replace the command. Its reports go to the repository's
  # folder Results, or to the one that RESULTS names. It runs as that folder's owner, who can then read and delete them.
  loadgen:
    <<: *image
    profiles: [load]
    depends_on: [node1, node2, node3, node4, node5]
    user: root
    entrypoint:
      - sh
      - -c
      - >-
        chown --reference=Results . &&
        exec setpriv --reuid="$$(stat -c %u .)" --regid="$$(stat -c %g .)" --clear-groups strata-loadgen "$$@"
      - sh
    command: [run, kv-a, "--endpoints=node1:9092", --wait=60, --keys=10000, --duration=10]
    healthcheck: {disable: true}
    volumes: ["loadgen:/var/lib/strata", "${RESULTS:-../../Results}:/var/lib/strata/Results"]

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    stop_grace_period: 15s
    command: [--config.file=/etc/prometheus/compose.yml, --storage.tsdb.path=/prometheus]
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ../prometheus:/etc/prometheus:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.1
    restart: unless-stopped
    stop_grace_period: 15s
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ../grafana/provisioning:/etc/grafana/provisioning:ro
      - ../grafana/dashboards:/var/lib/grafana/dashboards:ro
      - grafana:/var/lib/grafana

networks:
  default:
    ipam:
      config:
        - subnet: ${NODE_NETWORK:-10.92.92}.0/24
          gateway: ${NODE_NETWORK:-10.92.92}.1
          # The range for all other containers, so that none takes the address of a node that is down.
          ip_range: ${NODE_NETWORK:-10.92.92}.128/25

volumes:
  node1:
  node2:
  node3:
  node4:
  node5:
  node6:
  node7:
  loadgen:
  prometheus:
  grafana:
