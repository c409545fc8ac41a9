# The values with which `queenctl doctor --production` passes. All others keep their defaults: two
# of each service, with pools that fit a PostgreSQL server with 100 connections.
#
#   kubectl create secret generic queen-database \
#     --from-literal=uri='postgres://queen:PASSWORD@HOST:5432/DATABASE?sslmode=verify-full'
#   helm install queen charts/queen --values charts/queen/examples/production.yaml --wait
database:
  # Its role must not be a superuser.
  existingSecret: queen-database

auth:
  # This is the default, but an upgrade of brokers that need no token has to name it. The chart
  # generates the secret that signs tokens, and its notes show how to get a token.
  enabled: true

broker:
  # Without these, a message that crashes its consumer returns for ever, and none is ever deleted.
  queueDefaults:
    maxDeliveries: 5
    retentionEnabled: true
    completedRetentionSeconds: 604800
