# Five nodes on one machine, watched by Prometheus (http://localhost:9090) and Grafana (http://localhost:3000, where the
# first login is admin/admin):
#     docker compose --file Deploy/docker/compose.yaml up --build --detach
# The profile `more` has two nodes that join later. Docs/Operations.md says how to add and remove them.
x-node: &node
  image: strata
  restart: unless-stopped
  stop_grace_period: 15s
  ulimits:
    nofile: 65536

services:
  node1:
    <<: *node
    build:
      context: ../..
      dockerfile: Deploy/docker/Dockerfile
    environment:
      STRATA_ID: node1
      STRATA_INSECURE_LISTEN: "true"
      STRATA_ADVERTISE: node1
      STRATA_PEERS: node2:9092,node3:9092,node4:9092,node5:9092
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:8080:8080", "127.0.0.1:6379:6379"]
    volumes: ["node1:/var/lib/strata"]

  node2:
    <<: *node
    environment:
      STRATA_ID: node2
      STRATA_INSECURE_LISTEN: "true"
      STRATA_ADVERTISE: node2
      STRATA_PEERS: node1:9092,node3:9092,node4:9092,node5:9092
    volumes: ["node2:/var/lib/strata"]

  node3:
    <<: *node
    environment:
      STRATA_ID: node3
      STRATA_INSECURE_LISTEN: "true"
      STRATA_ADVERTISE: node3
      STRATA_PEERS: node1:9092,node2:9092,node4:9092,node5:9092
    volumes: ["node3:/var/lib/strata"]

  node4:
    <<: *node
    environment:
      STRATA_ID: node4
      STRATA_INSECURE_LISTEN: "true"
      STRATA_ADVERTISE: node4
      STRATA_PEERS: node1:9092,node2:9092,node3:9092,node5:9092
    volumes: ["node4:/var/lib/strata"]

  node5:
    <<: *node
    environment:
      STRATA_ID: node5
      STRATA_INSECURE_LISTEN: "true"
      STRATA_ADVERTISE: node5
      STRATA_PEERS: node1:9092,node2:9092,node3:9092,node4:9092
    volumes: ["node5:/var/lib/strata"]

  node6:
    <<: *node
    profiles: [more]
    environment:
      STRATA_ID: node6
      STRATA_INSECURE_LISTEN: "true"
      STRATA_ADVERTISE: node6
      STRATA_PEERS: node1:9092,node2:9092,node3:9092
      STRATA_JOIN: "true"
    volumes: ["node6:/var/lib/strata"]

  node7:
    <<: *node
    profiles: [more]
    environment:
      STRATA_ID: node7
      STRATA_INSECURE_LISTEN: "true"
      STRATA_ADVERTISE: node7
      STRATA_PEERS: node1:9092,node2:9092,node3:9092
      STRATA_JOIN: "true"
    volumes: ["node7:/var/lib/strata"]

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ../prometheus:/etc/prometheus:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.1
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ../grafana/provisioning:/etc/grafana/provisioning:ro
      - ../grafana/dashboards:/var/lib/grafana/dashboards:ro
      - grafana:/var/lib/grafana

volumes:
  node1:
  node2:
  node3:
  node4:
  node5:
  node6:
  node7:
  prometheus:
  grafana:
