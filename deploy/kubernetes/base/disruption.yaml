# When machines are drained, nodes stop one at a time, so clients always find others, and a disk that fails meanwhile is
# not the only one with the last value.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: unum
  labels:
    app.kubernetes.io/name: unum
spec:
  maxUnavailable: 1
  # A pod that is not ready may always be moved. Otherwise one that never becomes ready would keep its machine from
  # being drained.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: unum
