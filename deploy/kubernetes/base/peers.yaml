# The seeds' name. It resolves to the addresses of all pods, and nodes look it up again each time that they need it.
apiVersion: v1
kind: Service
metadata:
  name: unum-peers
  labels:
    app.kubernetes.io/name: unum
spec:
  clusterIP: None
  # It includes pods that are not ready yet, because pods become ready by finding each other.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: unum
  ports:
    - name: gossip
      port: 7946
      protocol: UDP
      targetPort: gossip
    - name: http
      port: 8080
      protocol: TCP
      targetPort: http
