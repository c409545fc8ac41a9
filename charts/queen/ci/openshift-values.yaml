# OpenShift assigns user ids itself, and runs DNS in another namespace and on another port.
database:
  existingSecret: queen-db-app
defaults:
  podSecurityContext:
    runAsUser: null
    runAsGroup: null
networkPolicy:
  enabled: true
  dns:
    to:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: openshift-dns
    ports: [5353]
