# The cluster of deploy/kubernetes/base, whose service also speaks TLS, on port 443.
#
#   kubectl create secret tls unum-tls --cert tls.crt --key tls.key
#   kubectl apply -k deploy/kubernetes/tls
#
# The Secret has a fixed name, so that cert-manager can write it too, and pods follow a renewal without a restart.
#
# For a key or for voters, name ../encrypted or ../voters under `resources`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../base]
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
                  - {name: HTTPS_ADDR, value: "[::]:8443"}
                  - {name: TLS_CERT_FILE, value: /tls/tls.crt}
                  - {name: TLS_KEY_FILE, value: /tls/tls.key}
                ports:
                  - {name: https, containerPort: 8443, protocol: TCP}
                volumeMounts:
                  - {name: tls, mountPath: /tls, readOnly: true}
                # TLS adds about 25 KB to each connection.
                resources:
                  limits: {memory: 384Mi}
            volumes:
              - name: tls
                secret:
                  secretName: unum-tls
                  # For the group of the node (`fsGroup`) and nobody else, or the node refuses the key.
                  defaultMode: 0440
  - patch: |
      kind: Service
      apiVersion: v1
      metadata: {name: unum}
      spec:
        ports:
          - {name: https, port: 443, protocol: TCP, targetPort: https}
  # Whoever may reach the plain port may reach this one.
  - target: {kind: NetworkPolicy, name: unum}
    patch: |
      - {op: test, path: /spec/ingress/1/ports/0/port, value: 8080}
      - {op: add, path: /spec/ingress/1/ports/-, value: {port: 8443, protocol: TCP}}
