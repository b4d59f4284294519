# The nodes. They are a StatefulSet, because each needs a disk of its own, and a stable name for people who read the
# list of members. The order of the pods does not matter. A node that returns has its disk and its name, but a new
# address, and the old one is listed as replaced.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: unum
  labels:
    app.kubernetes.io/name: unum
spec:
  serviceName: unum-peers
  # Raise CLUSTER_SIZE below before this, and lower it afterwards, each in a step of its own.
  replicas: 5
  # All pods start at once: none waits for another, and each finds those that are there. One after the other, a new
  # cluster would never start, because its first pod is not ready until it has met a majority.
  podManagementPolicy: Parallel
  # In an update, each new pod must have been ready for these seconds before the next one is replaced. So a version that
  # fails right after its start costs only one copy. A higher number makes an update longer by as much for each pod.
  # Older releases of Kubernetes ignore it where pods start in parallel, and go on as soon as a pod is ready.
  minReadySeconds: 5
  # The disk of each node. Kubernetes keeps it when the set is deleted or made smaller, unless
  # `persistentVolumeClaimRetentionPolicy` says otherwise. Leave it so: people scale to zero to stop a cluster, not to
  # forget its value.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        # A node stores a few kilobytes. But many kinds of storage come by the gigabyte, and XFS takes 300 MB at least.
        resources:
          requests:
            storage: 1Gi
  selector:
    matchLabels:
      app.kubernetes.io/name: unum
  template:
    metadata:
      labels:
        app.kubernetes.io/name: unum
      # For a Prometheus that finds pods by their annotations.
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8080"
    spec:
      automountServiceAccountToken: false
      # Kubernetes would set variables for every service of the namespace, and the program could mistake them for
      # options.
      enableServiceLinks: false
      # A node drains for DRAIN_SECONDS, then leaves within five seconds; the rest is for a slow machine.
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        # New disks belong to root; this lets the node's group write to them.
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      # Copies in one zone, or on one machine, would be lost together. If there is no room elsewhere, a copy in the same
      # place is still better than none.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: unum
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: unum
      containers:
        - name: unum
          image: unum
          imagePullPolicy: IfNotPresent
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: ADVERTISE_ADDR
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            # For the variables below. They have a plain `value`, so that an overlay can set another: Kubernetes
            # rejects a variable that has both `value` and `valueFrom`.
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: CLUSTER_ADDR
              value: unum-peers
            # The number of replicas. A majority is more than half of this.
            - name: CLUSTER_SIZE
              value: "5"
            # A new pod may get the address of one that is gone. When a node tries a lost member's address and finds a
            # node of another cluster there, only different names keep the two clusters from merging. The identity of
            # a cluster without a name would not: it comes from the seeds, which are the same in every namespace.
            - name: CLUSTER_NAME
              value: $(POD_NAMESPACE)
            # A node answers browsers only for host names that it knows, and treats some other programs as browsers
            # (Deno, and apps on Apple's systems). These are the service's names. `unum.$(POD_NAMESPACE)` is left out,
            # because it may be somebody's domain.
            - name: ALLOWED_HOSTS
              value: "unum,unum.$(POD_NAMESPACE).svc,unum.$(POD_NAMESPACE).svc.cluster.local"
            # Without secrets, a node serves only nearby addresses, and a cluster's pods may have any. The
            # NetworkPolicy decides who reaches the node.
            - name: TRUSTED_NETWORKS
              value: any
            # Both families: a pod's address may be of either.
            - name: BIND_ADDR
              value: "[::]:7946"
            - name: HTTP_ADDR
              value: "[::]:8080"
            # Clients still reach a pod that stops, until all machines and proxies have heard of it. For these seconds
            # it answers them, while /readyz says no. With fewer, clients see refused connections during an update.
            - name: DRAIN_SECONDS
              value: "5"
          # The image keeps the value in /data.
          volumeMounts:
            - name: data
              mountPath: /data
          ports:
            - name: gossip
              containerPort: 7946
              protocol: UDP
            - name: http
              containerPort: 8080
              protocol: TCP
          # A restart helps only if the process no longer answers at all. A node that is merely busy must not be
          # restarted.
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 6
          # A node is ready within seconds of its start, and no longer ready once it begins to leave. One that nobody
          # tells the value stays unready while its seeds have another key, version of the protocol or cluster's name,
          # and an update stops there.
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 1
            timeoutSeconds: 1
            failureThreshold: 3
          # There is no processor limit: a throttled node stalls, and the others cannot tell it from a dead one.
          resources:
            requests:
              cpu: 50m
              # A node at rest has some 28 MB; clients and members add to that.
              memory: 48Mi
            # The largest requests on all connections take less than three quarters of this.
            limits:
              memory: 192Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
