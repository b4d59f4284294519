# The cluster of deploy/kubernetes/base with agreed writes: three pods, which all vote.
#
#   kubectl apply -k deploy/kubernetes/voters
#
# A StatefulSet gives a voter what it needs: a name and a disk that outlive the pod. The probes stay as they are. A pod
# is ready without a quorum of the voters, so the service still answers plain reads then. Only a pod with a new
# disk is not ready until the others add it as a voter, so a rollout cannot replace two disks at once. The pods of
# a new cluster still meet, because they start in parallel, and the seeds' name includes those that are not ready.
#
# For a key, name ../encrypted under `resources`. Without one, any member can impersonate a voter that is down.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../base]
# Kubernetes spreads all pods alike. With more pods than voters, two voters may share a zone or a machine.
replicas:
  - name: unum
    count: 3
patches:
  - patch: |
      kind: StatefulSet
      apiVersion: apps/v1
      metadata: {name: unum}
      spec:
        template:
          spec:
            containers:
              - name: unum
                env:
                  - {name: VOTERS, value: "unum-0,unum-1,unum-2"}
                  - {name: CLUSTER_SIZE, value: "3"}
                  # A lock is free at 0. With the default, 42, `unum lock` would wait for ever.
                  - {name: INITIAL_VALUE, value: "0"}
