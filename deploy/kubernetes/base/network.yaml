# Nodes gossip with nodes over UDP, and also send each other the value over HTTP. Only pods in this namespace and in the
# monitoring namespace may speak HTTP to them, because any HTTP client can write. Nobody else may gossip: an outsider's
# datagrams cost CPU time and could be forged.
#
# Ports are numbers, because Weave Net refuses a policy that names them, and then lets everything through.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: unum
  labels:
    app.kubernetes.io/name: unum
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: unum
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: unum
      ports:
        - port: 7946
          protocol: UDP
    # Clients, and notifies from other nodes.
    - from:
        - podSelector: {}
        # The namespace of whatever fetches metrics. Change the name if your Prometheus is in another namespace.
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - port: 8080
          protocol: TCP
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: unum
      ports:
        - port: 7946
          protocol: UDP
        - port: 8080
          protocol: TCP
    # Look-ups of the seeds' name, wherever the name server is. A rule that names pods or namespaces does not let them
    # through to a cache on each machine (169.254.20.10), because that has the machine's network and not a pod's.
    #
    # Pods ask port 53 of a service. But many networks apply policies only after they have replaced the service's
    # address and port by those of a pod, and there the name server may listen on another port: 5353 on OpenShift, 8053
    # on Gardener.
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        - port: 5353
          protocol: UDP
        - port: 5353
          protocol: TCP
        - port: 8053
          protocol: UDP
        - port: 8053
          protocol: TCP
