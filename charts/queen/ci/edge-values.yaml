# External access through an Ingress and a Gateway API route.
database:
  existingSecret: queen-db-app
broker:
  longPoll:
    maxSeconds: 120
service:
  sessionAffinity:
    enabled: true
ingress:
  enabled: true
  className: nginx
  timeoutSeconds: 150
  hosts:
    - host: queen.example.com
  tls:
    - secretName: queen-tls
      hosts: [queen.example.com]
gateway:
  enabled: true
  timeoutSeconds: 150
  parentRefs:
    - name: public
      namespace: gateways
      sectionName: https
  hostnames: [queen.example.com]
