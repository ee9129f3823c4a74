# The load generator from several pods at once. It measures the nodes of its own namespace, secured or not:
#     kubectl apply --namespace strata --kustomize Deploy/kubernetes/load
# The Job fails if the total misses a threshold. When it has ended, make a report of any pod's log:
#     kubectl logs --namespace strata job/strata-load >strata-load.log
#     strata-loadgen report merge strata-load.log
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [job.yaml]
components: [../image]
