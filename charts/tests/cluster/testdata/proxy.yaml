# Every pod reaches PostgreSQL through a proxy on its own loopback address.
database:
  host: 127.0.0.1
defaults:
  extraContainers:
    - name: proxy
      image: ${IMAGE}
      args: [":5432", "postgres:5432"]
      startupProbe:
        tcpSocket:
          port: 5432
        periodSeconds: 1
        failureThreshold: 60
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
broker:
  shutdown:
    # The test sends a message to a stopping broker within this time.
    delaySeconds: 20
