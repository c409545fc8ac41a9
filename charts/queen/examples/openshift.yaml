# OpenShift assigns a range of ids to each namespace, and rejects pods that request others.
database:
  existingSecret: queen-db-app

defaults:
  podSecurityContext:
    runAsUser: null
    runAsGroup: null

# This applies only with networkPolicy.enabled. OpenShift's DNS has its own namespace and port
# 5353.
networkPolicy:
  dns:
    to:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: openshift-dns
    ports: [5353]
