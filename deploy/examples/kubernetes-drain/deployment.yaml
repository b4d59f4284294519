# A fleet whose pods are ready only while the value is 0. Each pod runs a node beside the application.
apiVersion: v1
kind: Service
metadata:
  name: shop-peers
spec:
  clusterIP: None
  # Nodes must find each other while the fleet is drained, too.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: shop
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 2
  selector:
    matchLabels: &labels
      app.kubernetes.io/name: shop
  template:
    metadata:
      labels: *labels
    spec:
      enableServiceLinks: false
      volumes:
        - {name: unum, emptyDir: {}}
      containers:
        # Your application goes here.
        - name: shop
          image: busybox:1.37
          command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
        - name: unum
          image: unum:0.2.0
          imagePullPolicy: IfNotPresent
          args: [--cluster, shop, --join, shop-peers, --initial, "0"]
          # The value outlasts a restart of the container.
          volumeMounts:
            - {name: unum, mountPath: /data}
          # A pod is ready only while all of its containers are.
          readinessProbe:
            httpGet: {path: /check/0, port: 8080}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 1
