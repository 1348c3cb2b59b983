apiVersion: v1
kind: Service
metadata:
  name: windlass
spec:
  ports:
    - {name: https, port: 8642, targetPort: https}
