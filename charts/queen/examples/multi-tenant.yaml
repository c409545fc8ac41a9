# This example needs a broker with authentication and tenancy. Version 0.1.0 exits if
# auth.enabled or tenancy.header is set. The chart still renders them, with a warning.
#
# Many tenants share one installation. A proxy authenticates callers and sets the header
# x-queen-tenant, and only the proxy can reach the brokers. Use this file on top of ha.yaml.
database:
  # The services' role owns nothing, so a compromised broker can change only Queen's rows. The
  # "CloudNativePG" section of the chart's README shows how to create the role.
  existingSecret: queen-db-runtime
  host: queen-db-rw
  name: queen
  secretKeys:
    # CloudNativePG uses the key `username` in the secrets of both managed roles and owners.
    user: username
  tls:
    enabled: true
    caSecret:
      name: queen-db-ca

schema:
  # Only the job's pod gets the owner's credentials.
  mode: job
  runtimeRole: queen_runtime
  job:
    database:
      existingSecret: queen-db-app

auth:
  enabled: true
  # Public keys keep the identity provider's secrets out of the cluster.
  algorithm: RS256
  jwks:
    url: https://id.example.com/.well-known/jwks.json
  issuer: https://id.example.com
  audience: queen
  # Health checks stay open for load balancers. Metrics name the queues of all tenants, so they
  # are scraped on the operations port instead.
  skipPaths:
    - /health

tenancy:
  header: true
  # This is safe only because of the network policy below.
  trustedProxy: true

broker:
  config:
    # A tenant needs a row in queen.kv_quota before it can use keys and timers.
    QUEEN_KV_REQUIRE_GRANT: true
    # These rates are per tenant and broker. A row in queen.kv_quota overrides them.
    QUEEN_KV_READ_RATE: 100
    QUEEN_KV_WRITE_RATE: 50
    # This limits all tenants together on each broker, to leave capacity for messages.
    QUEEN_KV_CELL_RATE: 2000
    # Further queues, of any tenant, share one series.
    QUEEN_METRICS_MAX_QUEUES: 5000

networkPolicy:
  enabled: true
  # Allow only the proxy, because any client that reaches a broker can claim any tenant.
  clients:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: edge
      podSelector:
        matchLabels:
          app.kubernetes.io/name: tenant-proxy
  database:
    to:
      - podSelector:
          matchLabels:
            cnpg.io/cluster: queen-db
  extraEgress:
    # This is for auth.jwks.url. Restrict it to the identity provider's addresses.
    - to:
        - ipBlock:
            cidr: 0.0.0.0/0
            except: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16]
      ports:
        - port: 443
          protocol: TCP

# The test has no token, and its tenant has no row in queen.kv_quota. Once you have both, run it
# manually:
#   queen-broker check --token TOKEN https://queen.example.com
tests:
  enabled: false
