# An application that reads the value from a file, and a sidecar that keeps the file current.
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
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile: {type: RuntimeDefault}
      volumes:
        - name: unum
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
      initContainers:
        # With this restart policy it is a sidecar: it starts before the application, and stops after it.
        - name: unum
          image: unum:0.2.0
          imagePullPolicy: IfNotPresent
          restartPolicy: Always
          args: [watch, "unum:80", --file, /run/unum/value]
          volumeMounts:
            - {name: unum, mountPath: /run/unum}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 64Mi}
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
        # Leave this out if your application has a default, and should start without Unum too.
        - name: wait-for-the-value
          image: busybox:1.37
          command: [sh, -c, "trap 'exit 1' TERM; until [ -e /run/unum/value ]; do sleep 0.1; done"]
          # The whole directory: a `subPath` would keep showing the first file.
          volumeMounts: &reading
            - {name: unum, mountPath: /run/unum, readOnly: true}
          securityContext: *restricted
      containers:
        # Your application goes here.
        - name: shop
          image: busybox:1.37
          # A container's first process ignores SIGTERM unless it handles it, and the pod would take 30 s to stop.
          command:
            - sh
            - -c
            - trap "exit 0" TERM; while true; do echo "The limit is $(cat /run/unum/value)"; sleep 1; done
          volumeMounts: *reading
          securityContext: *restricted
