# Values of the queen chart. values.schema.json rejects any value that is not listed here,
# except inside blocks that are passed to Kubernetes unchanged.
#
# Only the database is required:
#   helm install queen charts/queen --set database.existingSecret=my-database-app
# or, for a trial:
#   helm install queen charts/queen --set postgresql.trial=true
#
# A parent chart may also set `enabled`, for the condition of its dependency. It has no default
# here, because a default would override the dependency's tags.

# -- Overrides the chart name in resource names and labels
nameOverride: ""
# -- Overrides the release and chart name in resource names; truncated to 40 characters
fullnameOverride: ""
# -- Name of this release's [cell](#cells). It becomes the label `cell` of its metrics and alerts
cell: ""
# -- Labels added to every resource
commonLabels: {}
# -- Annotations added to every resource
commonAnnotations: {}

# Values shared with a parent chart. Keys that this chart does not know are ignored.
global:
  # -- Registry of all images; overrides `image.registry` and `postgresql.image.registry`
  imageRegistry: ""
  # -- Image pull secrets, as `[registry]` or `[{name: registry}]`; overrides `image.pullSecrets`
  imagePullSecrets: []

image:
  # -- Registry of the services' images; defaults to the container runtime's
  registry: ""
  # -- Tag of the services' images; defaults to the chart's app version. In a values file, quote a
  # tag of digits that has a dot or a leading zero
  tag: ""
  # -- Image pull policy
  pullPolicy: IfNotPresent
  # -- Image pull secrets, as `[registry]` or `[{name: registry}]`
  pullSecrets: []

# The database is required: PostgreSQL 15 or newer, reached directly or through a pooler in
# session mode.
database:
  # -- Secret with the connection details. The application secret of a CloudNativePG cluster
  # (`<cluster>-app`) works unchanged. A new URL or password in it needs no restart
  existingSecret: ""
  # Keys of that secret.
  secretKeys:
    # -- Key of the connection URL
    # (`postgres://user:password@host:5432/name?sslmode=verify-full`). If this is empty or
    # `database.host` is set, the keys below are used instead
    uri: uri
    # -- Key of the host, used if `database.host` is empty
    host: host
    # -- Key of the port, used if neither `database.port` nor `database.host` is set
    port: port
    # -- Key of the database name, used if `database.name` is empty
    name: dbname
    # -- Key of the role, used if `database.user` is empty
    user: user
    # -- Key of the password
    password: password
  # -- Connection URL. Use it only for trials, because Helm stores it in the release
  url: ""
  # -- Host. The password then comes from `database.existingSecret`, or from `database.password`
  # in a trial
  host: ""
  # -- (int) Port; defaults to 5432 if `database.host` is set, otherwise to the port in the
  # secret
  port: null
  # -- Database name
  name: ""
  # -- Role that the services connect as
  user: ""
  # -- Password. Use it only for trials, because Helm stores it in the release
  password: ""
  # -- The server's `max_connections`. Rendering fails if all pools together, at the highest
  # replica counts, exceed 90% of it
  maxConnections: 100
  tls:
    # -- (bool) TLS for a connection that is given in parts. By default it is required beyond
    # loopback. `true` also verifies the server, and `false` connects in the clear. A URL uses
    # `sslmode` instead
    enabled: null
    # -- (bool) Verify the server's certificate; defaults to true if another value in this block
    # asks for TLS. The `sslmode` of a URL overrides it
    verify: null
    caSecret:
      # -- Secret with the certificate authority to trust, in PEM, such as CloudNativePG's
      # `<cluster>-ca`. With it, the connection uses verified TLS unless `sslmode` says otherwise
      name: ""
      # -- Key in that secret
      key: ca.crt
    # -- Secret with `tls.crt` and `tls.key`, if PostgreSQL asks for a client certificate
    clientCertSecret: ""

# One small PostgreSQL inside the release. It is not for production: it has no replica, backup or
# TLS, and the services connect as its superuser.
postgresql:
  # -- Run the trial database instead of using `database`. Not for production
  trial: false
  image:
    # -- Registry; defaults to the container runtime's
    registry: ""
    # -- Image repository. Like the official image, it must read `POSTGRES_PASSWORD` and `PGDATA`,
    # pass its arguments to the server, and contain `pg_isready`
    repository: postgres
    # -- Image tag
    tag: "17"
    # -- Image digest (`sha256:...`); overrides the tag
    digest: ""
    # -- Image pull policy
    pullPolicy: IfNotPresent
  # -- Secret with the key `password`. By default a password is generated at installation and
  # reused on upgrades. Set this for tools that only render templates
  existingSecret: ""
  volume:
    # -- Size of a persistent volume, such as `2Gi`. Without it, the data is deleted with the pod
    size: ""
    # -- Storage class; defaults to the cluster's
    storageClassName: ""
  # -- Resources
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 1Gi
  # -- Security context of the pod. 999 is the user of the official image. On OpenShift, set the
  # three ids to null
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 999
    runAsGroup: 999
    fsGroup: 999
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile:
      type: RuntimeDefault

schema:
  # -- How the schema is applied: `boot` (by the brokers at startup, one at a time), `job` (by a
  # hook before install and upgrade, with its own credentials) or `none` (by you, with `broker
  # migrate`). Pods are unready until it has been applied
  mode: boot
  # -- Role, or list of roles, to grant only the privileges that the services need. Set it if
  # the services do not connect as the schema's owner
  runtimeRole: ""
  job:
    database:
      # -- Secret with the schema owner's credentials; defaults to the services' secret. It must
      # exist before the release is installed
      existingSecret: ""
      # -- Keys of that secret, if they differ from `database.secretKeys`
      secretKeys: {}
      # -- Secret with the schema owner's client certificate; defaults to
      # `database.tls.clientCertSecret`
      clientCertSecret: ""
    # -- Number of retries of a failed job
    backoffLimit: 3
    # -- Time after which the job, and with it the release, fails
    activeDeadlineSeconds: 900
    # -- Resources of the job
    resources:
      requests:
        cpu: 50m
        memory: 64Mi
      limits:
        memory: 256Mi
    # -- Annotations of the job, in addition to the hook annotations
    annotations: {}
    # -- Annotations of the job's pod
    podAnnotations: {}
    # -- (list) Sidecars of the job, such as a database proxy; defaults to
    # `defaults.extraContainers`. They are stopped when the migration ends
    extraContainers: null
    # -- (list) Init containers of the job; defaults to `defaults.initContainers`
    initContainers: null
    # -- (list) Volumes of the job; defaults to `defaults.extraVolumes`
    extraVolumes: null
    # -- (list) Volume mounts of the job's container; defaults to `defaults.extraVolumeMounts`
    extraVolumeMounts: null
    # -- (list) Entries of the job's /etc/hosts; defaults to `defaults.hostAliases`
    hostAliases: null

# Before an upgrade changes anything, a job runs `broker preflight` with the new image and the
# brokers' new settings. It has the resources of `schema.job`.
preflight:
  # -- Run the job. Switch it off for an upgrade while the database is down, or one that itself
  # creates the database or something that the brokers mount
  enabled: true
  # -- [Upgrade steps](../../docs/upgrades.md#from-040) that you have taken or do not need, as the
  # job names them
  confirm: []
  # -- Annotations of the job's pod, in addition to the brokers'
  podAnnotations: {}

logging:
  # -- Lowest level that is logged: `trace`, `debug`, `info`, `warn`, `error` or `off`
  level: info
  # -- Log one JSON object per line
  json: true

# Settings of all pods. Each can be overridden in `broker`, `maintainer` and `sweeper`. Maps are
# merged key by key; lists and other values are replaced.
defaults:
  # -- Labels of Deployments and StatefulSets
  labels: {}
  # -- Annotations of Deployments and StatefulSets
  annotations: {}
  # -- Labels of pods
  podLabels: {}
  # -- Annotations of pods
  podAnnotations: {}
  # -- Node selector of pods
  nodeSelector: {}
  # -- Tolerations of pods
  tolerations: []
  # -- Affinity of pods
  affinity: {}
  # -- Priority class of pods
  priorityClassName: ""
  # -- Topology spread constraints of each service's pods. A missing selector is filled in. The
  # default prefers different nodes and zones but does not require them
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: kubernetes.io/hostname
      whenUnsatisfiable: ScheduleAnyway
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: ScheduleAnyway
  # -- Security context of pods. OpenShift assigns the ids itself, so unset them there: `--set
  # defaults.podSecurityContext.runAsUser=null --set
  # defaults.podSecurityContext.runAsGroup=null`
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    seccompProfile:
      type: RuntimeDefault
  # -- Security context of containers. The services do not write to the root file system
  securityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities:
      drop:
        - ALL
  # A pod is ready once it has found the database and the schema, until it begins to stop. A
  # broker stays ready if it loses the database later. Otherwise all brokers would leave the
  # Service at once, and clients would get connection errors instead of a 503. /health, metrics
  # and alerts report the outage. Maintainers and sweepers serve no clients and do become
  # unready. The liveness probe never checks the database.
  probes:
    # -- Startup probe, on /live, so that a pod that waits for the database is not restarted. The
    # path and port are fixed
    startup:
      periodSeconds: 3
      timeoutSeconds: 6
      failureThreshold: 200
    # -- Readiness probe, on /ready
    readiness:
      periodSeconds: 5
      timeoutSeconds: 6
      failureThreshold: 2
    # -- Liveness probe, on /live
    liveness:
      periodSeconds: 10
      timeoutSeconds: 5
      failureThreshold: 6
  shutdown:
    # -- Time allowed for a shutdown
    timeoutSeconds: 25
    # -- Extra time before Kubernetes kills a pod that has not stopped
    marginSeconds: 10
  # -- (int) Grace period of pods; defaults to the sum of the `shutdown` settings. Rendering
  # fails if it is shorter than the shutdown can take
  terminationGracePeriodSeconds: null
  # -- (int) How long a starting process waits for PostgreSQL before it exits; defaults to a day,
  # and to 60 for the schema job
  databaseWaitSeconds: null
  # -- Percentage of the memory limit that the Go runtime may use (GOMEMLIMIT)
  goMemoryPercent: 90
  # -- Update strategy of Deployments
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  # -- Number of old revisions to keep
  revisionHistoryLimit: 5
  # -- How long a new pod must be ready before it counts as available
  minReadySeconds: 0
  # -- Additional environment variables by name, such as `QUEEN_V2_ZSTD_LEVEL: 6`; see Queen's
  # docs/reference/variables.md. Variables that have their own value in this file are rejected here
  config: {}
  # -- Additional environment variables, in Kubernetes format
  extraEnv: []
  # -- Additional `envFrom` sources
  extraEnvFrom: []
  # -- Additional volumes
  extraVolumes: []
  # -- Additional volume mounts of the service's container
  extraVolumeMounts: []
  # -- Sidecars, such as a database proxy. The schema job also runs them
  extraContainers: []
  # -- (bool) Run `extraContainers` as native sidecars, which start before the service and stop
  # after it; defaults to true on Kubernetes 1.29 and newer
  nativeSidecars: null
  # -- Lifecycle hooks of the service's container. The images have no shell. The grace period
  # grows by the seconds of a `preStop.sleep`
  lifecycle: {}
  # -- Init containers
  initContainers: []
  # -- Entries of /etc/hosts
  hostAliases: []
  # -- DNS settings of pods
  dnsConfig: {}

# Brokers serve clients. They are stateless, so scale them by load.
broker:
  image:
    # -- Image repository
    repository: queenmq/queen-broker
    # -- Image tag; overrides `image.tag`
    tag: ""
    # -- Image digest (`sha256:...`); overrides any tag
    digest: ""
  # -- Number of brokers, or the minimum if `broker.autoscaling` is enabled. 0 stops all
  # brokers and removes the autoscaler
  replicas: 2
  # -- Database connections per broker. With all defaults, a rolling update of three brokers
  # fits a server with 100 connections
  poolSize: 10
  # -- Additional connections per broker, for keys and timers
  keyValuePoolSize: 4
  # -- Resources. There is no CPU limit, because a throttled broker holds its database
  # transactions longer and so delays the other brokers. The memory limit can be as low as 256Mi,
  # and a request of 512Mi is lowered to a smaller limit
  resources:
    requests:
      cpu: 500m
      memory: 512Mi
    limits:
      memory: 2Gi
  # Upper bounds of a broker's memory use. Sizes that are not set are derived from the memory
  # limit, and are at their largest from 1757Mi. Rendering fails if the sum exceeds the limit.
  memory:
    # -- (int) Cache of the transaction ids in dedup windows; 8 to 512, by the memory limit
    dedupCacheMiB: null
    # -- (int) Registry of delivered batches; 4 to 64, by the memory limit
    ackRegistryMiB: null
    # -- (int) Cache of large segments that have been delivered in part; 6 to 32, by the memory
    # limit
    segmentCacheMiB: null
    # -- (int) All ephemeral queues of a broker; 4 to 256, by the memory limit, and less if the
    # sizes that you set leave no room
    ephemeralMiB: null
    # -- (int) Request bodies in memory; 16 to 256, by the memory limit, and at least
    # `broker.maxBodyMiB`. The same amount again is reserved for their items and for large pops,
    # and an eighth for slow uploads. Below 256, a request whose items do not fit gets 413
    requestBodiesMiB: null
    # -- Everything else: the process, its connections, and 128 MiB for pop responses and their
    # segments. The broker assumes 192
    baseMiB: 192
  # -- (int) Largest request body; defaults to 64, or to `broker.memory.requestBodiesMiB` if that
  # is less
  maxBodyMiB: null
  # -- (object) Options of new queues; `examples/ha.yaml` has the recommended ones. By default the
  # stored ones stay as they are. `{}` removes them, apart from `encryptionEnabled`
  queueDefaults: null
  # -- Serve the web dashboard at `/` of the API's port
  dashboard: true
  # -- Copy the `traceparent` and `tracestate` of a push request into the headers of its messages
  propagateTrace: false
  # -- Forward small pushes, claims and acks to each queue's preferred broker, so that more brokers
  # add less work for PostgreSQL. Needs `hints.enabled`
  forwarding: true
  longPoll:
    # -- How long a pop without a `timeout` waits
    defaultSeconds: 30
    # -- Longest `timeout` that your clients use. Ingress and route timeouts must be longer
    maxSeconds: 60
    # -- (int) Pops that may wait at once per broker, at about 8 KiB each, or 96 KiB with TLS;
    # 1024 (85 with TLS) to 20000, by the memory limit
    maxParked: null
  shutdown:
    # -- How long a stopping broker keeps serving while unready, so that endpoints and proxies
    # have time to remove it
    delaySeconds: 5
  # -- How long a new broker must be ready before an update stops the next old one. This keeps
  # stopping brokers and their connections from piling up
  minReadySeconds: 5
  autoscaling:
    # -- Scale brokers by load. Without metrics-server or an equivalent, the minimum number
    # runs
    enabled: true
    # -- (int) Minimum number of brokers; defaults to `broker.replicas`
    minReplicas: null
    # -- Maximum number of brokers; check `database.maxConnections` before raising it
    maxReplicas: 3
    # -- (int) Target CPU use, in percent of the request
    targetCPUPercent: 75
    # -- (int) Target memory use, in percent of the request. There is no default, because caches
    # fill over time regardless of load
    targetMemoryPercent: null
    # -- (int) Target number of waiting pops per broker. Needs an adapter that serves
    # `queen_pop_parked` as a custom pod metric
    targetParkedPops: null
    # -- (int) Target consumer lag per broker, in messages. Needs an adapter that serves
    # `queen_consumer_group_lag_messages` as an external metric
    targetLagMessages: null
    # -- Additional metrics, in Kubernetes format
    metrics: []
    # -- Scaling behaviour. By default brokers can double in a minute, and after ten quiet
    # minutes one is removed every two minutes. With a spool, `scaleDown.selectPolicy` defaults to
    # `Disabled`
    behavior:
      scaleUp:
        stabilizationWindowSeconds: 30
        policies:
          - type: Percent
            value: 100
            periodSeconds: 60
      scaleDown:
        stabilizationWindowSeconds: 600
        policies:
          - type: Pods
            value: 1
            periodSeconds: 120
  pdb:
    # -- Create a PodDisruptionBudget if there are at least two brokers
    enabled: true
    # -- Number of brokers that may be unavailable at once
    maxUnavailable: 1
    # -- (int) Number or percentage of brokers that must stay available; replaces
    # `maxUnavailable`, and also creates a budget for a single pod
    minAvailable: null

# Maintainers run retention and update statistics. They take turns: each retention cycle is led
# by the one that holds the lock.
maintainer:
  # -- Run maintainers. Without them, retention deletes nothing
  enabled: true
  image:
    # -- Image repository
    repository: queenmq/queen-maintainer
    # -- Image tag; overrides `image.tag`
    tag: ""
    # -- Image digest (`sha256:...`); overrides any tag
    digest: ""
  # -- Number of maintainers
  replicas: 2
  # -- Database connections per maintainer, not counting the one for the leader's lock
  poolSize: 4
  # -- Days to keep the traces of messages; with 0 they have no maximum age
  traceRetentionDays: 0
  # -- Resources
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
    limits:
      memory: 256Mi
  pdb:
    # -- Create a PodDisruptionBudget if there are at least two maintainers
    enabled: true
    # -- Number of maintainers that may be unavailable at once
    maxUnavailable: 1
    # -- (int) Number or percentage of maintainers that must stay available; replaces
    # `maxUnavailable`, and also creates a budget for a single pod
    minAvailable: null

# Sweepers fire timers and delete expired keys. They share the work.
sweeper:
  # -- Run sweepers. Without them, timers and schedules do not fire, delayed pushes and messages from `queen.send` are
  # not delivered, and expired keys are not deleted
  enabled: true
  image:
    # -- Image repository
    repository: queenmq/queen-sweeper
    # -- Image tag; overrides `image.tag`
    tag: ""
    # -- Image digest (`sha256:...`); overrides any tag
    digest: ""
  # -- Number of sweepers, or the minimum if `sweeper.autoscaling` is enabled. 0 stops all
  # sweepers and removes the autoscaler
  replicas: 2
  # -- Database connections per sweeper. Add one for each additional parallel transaction
  # (`QUEEN_SWEEPER_PARALLELISM`)
  poolSize: 4
  # -- Memory for the dedup windows of messages from `queen.send`, in MiB
  dedupCacheMiB: 64
  # -- Resources. Payloads of 1 MiB or more need several hundred MiB of memory
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
    limits:
      memory: 512Mi
  autoscaling:
    # -- Scale sweepers by load
    enabled: false
    # -- (int) Minimum number of sweepers; defaults to `sweeper.replicas`
    minReplicas: null
    # -- Maximum number of sweepers; check `database.maxConnections` before raising it
    maxReplicas: 3
    # -- (int) Target CPU use, in percent of the request
    targetCPUPercent: 75
    # -- (int) Target memory use, in percent of the request
    targetMemoryPercent: null
    # -- Additional metrics in Kubernetes format, such as the number of due timers
    metrics: []
    # -- Scaling behaviour
    behavior:
      scaleDown:
        stabilizationWindowSeconds: 600
        policies:
          - type: Pods
            value: 1
            periodSeconds: 120
  pdb:
    # -- Create a PodDisruptionBudget if there are at least two sweepers
    enabled: true
    # -- Number of sweepers that may be unavailable at once
    maxUnavailable: 1
    # -- (int) Number or percentage of sweepers that must stay available; replaces
    # `maxUnavailable`, and also creates a budget for a single pod
    minAvailable: null

# Brokers and sweepers notify each other of new work, which saves up to a second of latency.
# Brokers also forward calls and share their ephemeral queues over this port. Without hints, they
# forward nothing, and each has its own ephemeral queues.
hints:
  # -- Exchange hints
  enabled: true
  # -- Port, TCP and UDP
  port: 6633
  # -- Secret with the key that encrypts hints. By default a key is generated at installation
  # and reused on upgrades. Set this for tools that only render templates (`helm template`, Argo
  # CD), because they cannot read the old key and would generate a new one each time
  existingSecret: ""
  # -- Key in that secret
  secretKey: gossip-key

# By default, the chart generates a secret that signs tokens, and the notes show how to get one.
auth:
  # -- (bool) Require a JSON web token from clients; defaults to true. An upgrade of brokers that
  # need no token fails until this is set, unless they keep `tenancy.header` and so stay without
  # tokens
  enabled: null
  # -- Accepted algorithms: `HS256`, `HS384`, `HS512`, `RS256` (which includes the longer ones),
  # `RS384`, `RS512`, `PS256`, `PS384`, `PS512`,
  # `ES256`, `ES384`, `EdDSA`, or `auto` for all. Defaults to `auto` with a
  # public key or `auth.jwks.url`, and otherwise to `HS256`
  algorithm: ""
  # -- Secret with the shared secret or the public key. If no key is given at all, a shared secret
  # is generated at installation and reused on upgrades. Set this for tools that only render
  # templates, such as Argo CD
  existingSecret: ""
  secretKeys:
    # -- Key of the shared secret, at least 32 bytes, for HS algorithms. Set it to an empty string
    # if the secret has only a public key
    secret: jwt-secret
    # -- Key of a PEM public key. It is read if `auth.algorithm` is set and is not an HS algorithm,
    # or if `auth.secretKeys.secret` is empty. Set it to an empty string if the secret has none
    publicKey: jwt-public-key
  # -- Public key in PEM, instead of one in the secret: `--set-file auth.publicKey=key.pem`
  publicKey: ""
  jwks:
    # -- URL of the public keys; needs `auth.audience` or `auth.clientIds`
    url: ""
    # -- Interval between fetches of the keys
    refreshSeconds: 3600
    # -- Timeout of a fetch
    timeoutMilliseconds: 5000
    caSecret:
      # -- Secret with a private certificate authority of that URL, in PEM
      name: ""
      # -- Key in that secret
      key: ca.crt
  # -- Required issuer of tokens
  issuer: ""
  # -- Required audience of tokens
  audience: ""
  # -- Accepted values of the claim `client_id`, for Cognito; empty accepts any
  clientIds: []
  # -- Allowed clock skew
  clockSkewSeconds: 30
  # -- Paths that need no token
  skipPaths:
    - /
    - /health
    - /metrics
  claims:
    # -- Claim that holds one role
    role: ""
    # -- Claim that holds a list of roles
    roles: ""
    # -- Claim that lists a token's queues, or `*` for all. Every token then needs it. By default
    # the claim `queues` is read where a token has it
    queues: ""
  roles:
    # -- Name of the role that may do everything, or a list of names
    admin: ""
    # -- Name of the role that may push and pop, or a list of names
    readWrite: ""
    # -- Name of the role that may only read, or a list of names
    readOnly: ""
    # -- Name of the role that may only push, or a list of names
    writeOnly: ""

# Tenants have separate queues, keys and timers. By default there is one tenant.
tenancy:
  # -- Claim of the token that holds the tenant's UUID
  claim: ""
  # -- The claim holds a name, from which the tenant's UUID is derived
  fromName: false
  # -- Name that stands for the default tenant; needs `tenancy.fromName`
  defaultName: ""
  # -- Take the tenant from the header `x-queen-tenant`
  header: false
  # -- Confirm that the brokers are reachable only through a proxy that sets this header
  trustedProxy: false
  # -- Confirm that this also holds for the Ingress, the route and a published Service
  allowPublished: false

# TLS on the brokers' client port. Probes and scrapes use the operations port, which is plain HTTP.
tls:
  # -- Secret with `tls.crt` and `tls.key`, such as one from cert-manager. Brokers load a renewed
  # certificate without a restart
  existingSecret: ""
  # -- Name in the certificate that `helm test` and a gateway verify; defaults to
  # `<service>.<namespace>.svc`
  serverName: ""
  clientCASecret:
    # -- Secret with certificate authorities in PEM. Clients then need a certificate from one of them
    name: ""
    # -- Key in that secret
    key: ca.crt

# Keys for queues with the option encryptionEnabled. The chart never generates one, because
# messages are lost with their key.
encryption:
  # -- Secret with the keys, each of 64 hexadecimal digits
  existingSecret: ""
  # -- Entry of that secret with the key that encrypts; empty to decrypt only
  secretKey: encryption-key
  # -- Entry of that secret with comma-separated keys that only decrypt, for a rotation
  oldKeysSecretKey: ""

# Delivery to HTTP endpoints. The webhooks themselves are created through the API.
webhooks:
  # -- Where webhooks may connect: ranges, addresses, or `public` for all globally routed addresses.
  # Webhooks are off while it is empty
  allow: []
  # -- Most webhooks of one tenant
  maxPerTenant: 1000
  caSecret:
    # -- Secret with a certificate authority of endpoints, in PEM. The public ones stay trusted
    name: ""
    # -- Key in that secret
    key: ca.crt
  # -- Secret with `tls.crt` and `tls.key`, for endpoints that ask for a client certificate
  clientCertSecret: ""
  # -- HTTP proxy for all requests, such as `http://proxy.egress:3128`
  proxy: ""
  proxySecret:
    # -- Secret with the URL of a proxy that needs a password, instead of `webhooks.proxy`
    name: ""
    # -- Key in that secret
    key: url
  # -- Show admins the start of an endpoint's response to a failed request
  showResponses: false

# The Amazon SQS API, on a second port of the brokers.
sqs:
  # -- Serve the SQS API. In an existing release, enable it only after all services have been
  # upgraded
  enabled: false
  # -- Port of the brokers and of their Service
  port: 9324
  # -- Start of the queue URLs that brokers return, such as `https://sqs.example.com`; defaults to
  # the scheme and host of each request
  url: ""
  # -- Region in the ARNs of queues
  region: us-east-1
  # -- Allow a `DelaySeconds` above 15 minutes, up to a queue's retention period
  longDelays: false
  keysSecret:
    # -- Secret with the access keys, as a JSON file. Required with authentication or tenancy.
    # Without it, signatures are not checked
    name: ""
    # -- Key in that secret
    key: keys.json

# The spool stores pushes on disk while the database is down. It makes the brokers a StatefulSet
# with one volume each, and takes 32 MiB of their memory.
spool:
  # -- Enable the spool
  enabled: false
  # -- Mount path
  mountPath: /var/lib/queen/buffers
  volume:
    # -- Size of each volume, such as `5Gi`; required. The spool uses up to 80 % of it
    size: ""
    # -- Storage class; defaults to the cluster's
    storageClassName: ""
    # -- Access modes
    accessModes:
      - ReadWriteOnce
    # -- Annotations of the claims
    annotations: {}
    # -- Whether volumes are kept when the StatefulSet is deleted: `Retain` or `Delete`
    whenDeleted: Retain
    # -- Whether a broker's volume is kept when it is scaled down: `Retain` or `Delete`. Messages
    # that the broker could not drain are delivered when a broker mounts it again
    whenScaled: Retain

# The Service through which clients reach the brokers.
service:
  # -- Type
  type: ClusterIP
  # -- Port
  port: 6632
  # -- (int) Node port, for the type NodePort
  nodePort: null
  # -- Labels
  labels: {}
  # -- Annotations
  annotations: {}
  # -- Load balancer class
  loadBalancerClass: ""
  # -- Networks that may use the load balancer
  loadBalancerSourceRanges: []
  # -- `Local` preserves client addresses behind a load balancer
  externalTrafficPolicy: ""
  # -- Prefer nearby brokers: `PreferClose` (Kubernetes 1.31), `PreferSameZone` or
  # `PreferSameNode` (1.34)
  trafficDistribution: ""
  sessionAffinity:
    # -- (bool) Route each client to the same broker; defaults to `spool.enabled`, because a spool
    # keeps the order only of pushes through its own broker
    enabled: null
    # -- Duration of that affinity
    timeoutSeconds: 10800

ingress:
  # -- Create an Ingress
  enabled: false
  # -- Ingress class
  className: ""
  # -- Controller whose timeout, size and TLS annotations are added: `nginx`, `haproxy`,
  # `haproxy-ingress` or `alb`. With `none`, set them in `ingress.annotations`
  controller: nginx
  # -- Annotations; they override the generated ones
  annotations: {}
  # -- Labels
  labels: {}
  # -- Hosts. Each may have `paths`, such as `[{path: /api, pathType: Prefix}]`; the default is
  # all of the broker's paths except `/internal/` and, with tokens, `/metrics`
  hosts:
    - host: queen.example.com
  # -- TLS settings, in Kubernetes format. With tokens, they must cover every host if there are any
  tls: []
  # -- Accept hosts that `ingress.tls` does not cover, such as behind a load balancer that adds TLS
  allowHTTP: false
  # -- Request timeout; must be longer than `broker.longPoll.maxSeconds`
  timeoutSeconds: 75

gateway:
  # -- Create a Gateway API HTTPRoute
  enabled: false
  # -- Parent gateways; at least one is required
  parentRefs: []
  # -- Host names
  hostnames: []
  # -- UUIDs of the tenants of this [cell](#cells). The route then takes only requests that have one
  # of them in `x-queen-tenant`. Leave it empty in the default cell
  tenants: []
  # -- Labels
  labels: {}
  # -- Annotations
  annotations: {}
  # -- Requests that the route matches, in Gateway API format; defaults to all of the broker's
  # paths except `/internal/` and, with tokens, `/metrics`
  matches: []
  # -- Filters, in Gateway API format
  filters: []
  # -- Request timeout; must be longer than `broker.longPoll.maxSeconds`
  timeoutSeconds: 75
  backendTLS:
    # -- With `tls.existingSecret`, create a BackendTLSPolicy so that the gateway connects with TLS.
    # Needs Gateway API 1.4
    enabled: true
    # -- Authorities of the brokers' certificate, such as `[{group: "", kind: ConfigMap, name:
    # queen-ca}]`; defaults to the public ones
    caCertificateRefs: []

networkPolicy:
  # -- (bool) Restrict ingress to the pods, and limit their egress to DNS, PostgreSQL, JWKS, webhooks,
  # traces and hints; defaults to false, and must be set if you list peers below
  enabled: null
  # -- Peers that may reach the brokers; by default, all pods in the namespace. Add your Ingress
  # or Gateway
  clients:
    - podSelector: {}
  # -- Peers that may reach the operations ports
  scrapers:
    - namespaceSelector: {}
      podSelector:
        matchLabels:
          app.kubernetes.io/name: prometheus
  dns:
    # -- DNS servers. If each node has a DNS cache, add its address
    to:
      - namespaceSelector: {}
        podSelector:
          matchLabels:
            k8s-app: kube-dns
    # -- Ports that the DNS pods listen on; OpenShift needs 5353
    ports: [53]
  database:
    # -- Location of PostgreSQL: pods, namespaces or networks (`ipBlock`). An empty list allows
    # all
    to: []
    # -- (int) Port of PostgreSQL; defaults to `database.port`
    port: null
  otlp:
    # -- Location of the trace collector; used only with `telemetry.endpoint`. An empty list
    # allows all
    to: []
    # -- (int) Port of the collector; defaults to the endpoint's port
    port: null
  jwks:
    # -- Location of the server of `auth.jwks.url`. An empty list allows all
    to: []
    # -- (int) Port of that server; defaults to the URL's port
    port: null
  webhooks:
    # -- Pods or namespaces with endpoints, in addition to the ranges of `webhooks.allow`; used only
    # with that value. With a proxy, where the proxy runs
    to: []
    # -- TCP ports of all endpoints, or of the proxy. An empty list allows all, or the port of `webhooks.proxy`
    ports: []
  # -- Additional egress rules in Kubernetes format, for example for a database proxy. They also
  # apply to the schema job
  extraEgress: []

# The monitors and the rule need the Prometheus operator's custom resource definitions.
monitoring:
  serviceMonitor:
    # -- Create a ServiceMonitor for the brokers
    enabled: false
    # -- Scrape interval; defaults to Prometheus's
    interval: ""
    # -- Scrape timeout; defaults to Prometheus's
    scrapeTimeout: ""
    # -- Labels, such as those that your Prometheus selects by
    labels: {}
    # -- Annotations
    annotations: {}
    # -- Relabelings of targets
    relabelings: []
    # -- Relabelings of series
    metricRelabelings: []
  podMonitor:
    # -- Create a PodMonitor for the maintainers and sweepers
    enabled: false
    # -- Scrape interval; defaults to Prometheus's
    interval: ""
    # -- Scrape timeout; defaults to Prometheus's
    scrapeTimeout: ""
    # -- Labels, such as those that your Prometheus selects by
    labels: {}
    # -- Annotations
    annotations: {}
    # -- Relabelings of targets
    relabelings: []
    # -- Relabelings of series
    metricRelabelings: []
  prometheusRule:
    # -- Add the alerts of deploy/prometheus/alerts.yaml
    enabled: false
    # -- Labels, such as those that your Prometheus selects by
    labels: {}
    # -- Annotations
    annotations: {}
  dashboards:
    # -- Add the dashboards of deploy/grafana as ConfigMaps for Grafana's sidecar
    enabled: false
    # -- Labels that the sidecar selects by
    labels:
      grafana_dashboard: "1"
    # -- Annotations, such as the folder (`grafana_folder: Queen`)
    annotations: {}

# OpenTelemetry export.
telemetry:
  # -- Collector endpoint, such as `http://collector.observability:4318`. Tracing is off without
  # it
  endpoint: ""
  # -- `grpc` or `http/protobuf`
  protocol: http/protobuf
  # -- Send traces
  traces: true
  # -- Also send metrics; they can still be scraped
  metrics: false
  # -- Trace sampler
  sampler: parentbased_traceidratio
  # -- Fraction of traces to record, from 0 to 1, for a ratio-based sampler
  samplerRatio: 0.05
  # -- Additional resource attributes; pod, node and namespace are already set. Write values as
  # plain text, because the chart encodes them
  resourceAttributes: {}
  headersSecret:
    # -- Secret with headers for the endpoint, such as `authorization=...`
    name: ""
    # -- Key in that secret
    key: headers

serviceAccount:
  # -- Create a service account. The services do not call the Kubernetes API
  create: true
  # -- Name of the service account; defaults to the release's name
  name: ""
  # -- Annotations, also of the schema job's service account
  annotations: {}
  # -- Mount its token into pods
  automount: false

# The pod of `helm test`.
tests:
  # -- Create the test pod
  enabled: true
  tokenSecret:
    # -- Secret with an admin token. The test needs one if the brokers have only public keys, and
    # otherwise signs its own
    name: ""
    # -- Key in that secret
    key: token
  # -- Secret with `tls.crt` and `tls.key`; the test needs it with `tls.clientCASecret`
  clientCertSecret: ""
  # -- Resources
  resources:
    requests:
      cpu: 10m
      memory: 32Mi
    limits:
      memory: 128Mi
  # -- Annotations of the pod, in addition to the hook annotations
  podAnnotations: {}

# -- Additional objects, as maps or strings. This is the only value in which templates are
# rendered
extraObjects: []
