# kubectl apply -k deploy/kubernetes/base
#
# A base for overlays; deploy/docs/Kubernetes.md shows one that changes the image, the replicas and the namespace.
# A second cluster needs a namespace of its own: names, labels and the cluster's name are the same in all.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
labels:
  - pairs:
      app.kubernetes.io/part-of: unum
resources:
  - peers.yaml
  - service.yaml
  - statefulset.yaml
  - disruption.yaml
  - network.yaml
images:
  - name: unum
    # A version, not `latest`: all nodes run the same program, whenever their machines pulled it, and an upgrade is a
    # change that can be rolled back. A test compares the tag with the program's version.
    newTag: 0.2.0
