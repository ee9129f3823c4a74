# `docker compose up` starts five nodes, Prometheus and Grafana. Docs/Run/Deployment.md says how to use them.
name: strata
include:
  - Deploy/docker/compose.yaml
