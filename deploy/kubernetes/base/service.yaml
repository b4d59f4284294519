# Clients connect here. Any ready node will do, because each answers reads and writes by itself.
apiVersion: v1
kind: Service
metadata:
  name: unum
  labels:
    app.kubernetes.io/name: unum
spec:
  selector:
    app.kubernetes.io/name: unum
  ports:
    - name: http
      port: 80
      protocol: TCP
      targetPort: http
