# The load generator from several pods at once. It measures the nodes of its own namespace, secured or not:
#     kubectl apply --namespace strata --kustomize Deploy/kubernetes/load
# When the Job is complete, merge the pods' results:
#     for pod in $(kubectl get pods --namespace strata --selector job-name=strata-load --output name); do
#         kubectl logs --namespace strata $pod >${pod#pod/}.log
#     done
#     strata-loadgen report merge strata-load-*.log
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [job.yaml]
components: [../image]
