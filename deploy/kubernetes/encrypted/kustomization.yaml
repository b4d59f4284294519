# The cluster of deploy/kubernetes/base with encrypted datagrams: only nodes that have the key take part, and nobody
# else can read their datagrams.
#
#   unum keygen | install -m 600 /dev/stdin deploy/kubernetes/encrypted/keys
#   kubectl apply -k deploy/kubernetes/encrypted
#
# Git ignores the file `keys`. deploy/docs/Kubernetes.md says how to change the key.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../base]
secretGenerator:
  # The Secret's name gets a hash of the keys. So new keys change the pods, and Kubernetes restarts them one by one.
  # With a fixed name, pods would follow the file without a restart, but `kubectl rollout status` could not tell when
  # all have finished a step.
  - name: unum-keys
    files: [keys]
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
                  - {name: KEY_FILE, value: /keys/keys}
                volumeMounts:
                  - {name: keys, mountPath: /keys, readOnly: true}
            volumes:
              - name: keys
                secret:
                  secretName: unum-keys
                  # For the group of the node (`fsGroup`) and nobody else, or the node refuses the file.
                  defaultMode: 0440
