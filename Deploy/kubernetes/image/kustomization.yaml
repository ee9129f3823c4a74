# The image of the nodes and of the load Job: the one that was built here and loaded into the cluster's machines. To
# pull it from a registry, write its name there and a tag that names a version.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
images:
  - {name: strata, newName: strata}
