# Values of the chart queen. Whatever is not described here is refused by
# values.schema.json, but for blocks that are handed to Kubernetes as they are.
#
# The least to say is where the database is:
#   helm install queen charts/queen --set database.existingSecret=my-database-app

# -- Replaces the name of the chart in names and labels
nameOverride: ""
# -- Replaces release and chart in names; at most 40 characters of it are used
fullnameOverride: ""
# -- Labels of everything that the chart makes
commonLabels: {}
# -- Annotations of everything that the chart makes
commonAnnotations: {}

global:
  # -- Registry of all images; wins over `image.registry`. Beside the values below, every
  # setting of `defaults` may also stand in `global`, where those of `defaults` and of a
  # service win over it
  imageRegistry: ""
  # -- Secrets to pull images with, such as `[{name: registry}]`; wins over `image.pullSecrets`
  imagePullSecrets: []

image:
  # -- Registry of all images; without one, the container runtime decides
  registry: ""
  # -- Tag of all images; the version of the application without one
  tag: ""
  # -- When nodes pull an image
  pullPolicy: IfNotPresent
  # -- Secrets to pull images with, such as `[{name: registry}]`
  pullSecrets: []

# PostgreSQL 15 or newer, reached directly or through a pooler in session mode. Nothing
# can be installed without it.
database:
  # -- Secret that says how to reach the database. The application secret of a
  # CloudNativePG cluster (`<cluster>-app`) fits as it is. Restart the pods when its
  # content has changed: `kubectl rollout restart`
  existingSecret: ""
  # Keys of that secret.
  secretKeys:
    # -- Key of a whole URL (`postgres://user:password@host:5432/name?sslmode=verify-full`).
    # It is used unless `database.host` is set or this key is empty; then the parts below are
    uri: uri
    # -- Key of the host, where `database.host` is empty
    host: host
    # -- Key of the port, where neither `database.port` nor `database.host` is set
    port: port
    # -- Key of the name of the database, where `database.name` is empty
    name: dbname
    # -- Key of the role, where `database.user` is empty
    user: user
    # -- Key of the password
    password: password
  # -- A whole URL, for trials: it is also stored in the record of the release
  url: ""
  # -- Host, with `database.existingSecret` for the password alone, or for trials without
  host: ""
  # -- (int) Port; 5432 beside `database.host`, and else that of the secret
  port: null
  # -- Name of the database
  name: ""
  # -- Role of the services
  user: ""
  # -- Password, for trials: it is also stored in the record of the release
  password: ""
  # -- `max_connections` of the server. Rendering fails when the pools of all services at
  # their largest, and a tenth in reserve, are more
  maxConnections: 100
  tls:
    # -- Encrypt connections to a host that is given in parts. A URL says it itself (`sslmode`)
    enabled: false
    # -- Check the certificate of the server
    verify: true
    caSecret:
      # -- Secret with the certificate authority to trust, in PEM, such as `<cluster>-ca` of
      # CloudNativePG. With a URL that says nothing else, connections then are encrypted and
      # verified
      name: ""
      # -- Its key
      key: ca.crt

schema:
  # -- Who brings the database to the schema of this version: `boot` (brokers when they
  # start, one after another), `job` (a hook before installation and upgrade, with
  # credentials of its own) or `none` (somebody else: `broker migrate`). Whoever does not
  # apply it waits, unready, until it is there
  mode: boot
  # -- Role, or list of roles, that get what the services need and nothing else, when it is
  # not the one that applies the schema
  runtimeRole: ""
  job:
    database:
      # -- Secret with the credentials of the owner of the schema; that of the services
      # without one. It must exist before the release does
      existingSecret: ""
      # -- Its keys, where they are not those of `database.secretKeys`
      secretKeys: {}
    # -- How often a failed job is tried again
    backoffLimit: 3
    # -- When the job, and with it the installation, has failed for good
    activeDeadlineSeconds: 900
    # -- Resources of the job
    resources:
      requests:
        cpu: 50m
        memory: 64Mi
      limits:
        memory: 256Mi
    # -- Annotations of the job, beside those that make it a hook
    annotations: {}
    # -- Annotations of the job's pod
    podAnnotations: {}

logging:
  # -- Least level of a line: `trace`, `debug`, `info`, `warn`, `error` or `off`
  level: info
  # -- One JSON object per line
  json: true

# Settings of all pods. Each may also stand in `broker`, `maintainer` and `sweeper`, where
# it wins: maps are combined key by key, anything else is replaced. Lists too.
defaults:
  # -- Labels of Deployments and StatefulSets
  labels: {}
  # -- Annotations of Deployments and StatefulSets
  annotations: {}
  # -- Labels of pods
  podLabels: {}
  # -- Annotations of pods
  podAnnotations: {}
  # -- Nodes that pods may run on
  nodeSelector: {}
  # -- Taints that pods tolerate
  tolerations: []
  # -- Affinity of pods
  affinity: {}
  # -- Priority class of pods
  priorityClassName: ""
  # -- How the pods of a service are spread. The selector is filled in where there is none.
  # The default prefers different nodes and zones, and insists on neither
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: kubernetes.io/hostname
      whenUnsatisfiable: ScheduleAnyway
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: ScheduleAnyway
  # -- Security context of pods. On OpenShift, which chooses the ids itself, unset them:
  # `--set defaults.podSecurityContext.runAsUser=null --set defaults.podSecurityContext.runAsGroup=null`
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    seccompProfile:
      type: RuntimeDefault
  # -- Security context of containers. Nothing writes to the root file system
  securityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities:
      drop:
        - ALL
  # Readiness is having started, with database and schema, and not stopping. A broker that
  # loses its database later stays ready on purpose: all brokers would leave the Service at
  # once, and clients would be refused instead of told. Its /health, metrics and alerts tell
  # that story. Maintainers and sweepers, which nobody calls, turn unready. Liveness never
  # looks at the database.
  probes:
    # -- Startup probe, on /ready: ten minutes for the database to come up and the schema to
    # be applied; then the pod starts anew, and goes on waiting. Path and port are fixed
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
    # -- How long a stop may take once it has begun
    timeoutSeconds: 25
    # -- Time between the longest stop and the end by force
    marginSeconds: 10
  # -- (int) Grace period of pods; the whole of `shutdown` where it is not set. Rendering fails
  # when it is shorter than the drain
  terminationGracePeriodSeconds: null
  # -- How long a process that starts waits for PostgreSQL before it ends
  databaseWaitSeconds: 60
  # -- Part of the memory limit that the Go runtime may use (GOMEMLIMIT), in percent
  goMemoryPercent: 90
  # -- How Deployments are updated
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  # -- How many former revisions are kept
  revisionHistoryLimit: 5
  # -- How long a new pod has to be ready to count as available
  minReadySeconds: 0
  # -- Further environment variables of the services, by name, such as
  # `QUEEN_V2_ZSTD_LEVEL: 6`. The README of Queen lists them. Variables that have a value of
  # their own in this file are refused here
  config: {}
  # -- Further environment variables as Kubernetes has them
  extraEnv: []
  # -- Sources of environment variables
  extraEnvFrom: []
  # -- Further volumes
  extraVolumes: []
  # -- Further mounts of the service's container
  extraVolumeMounts: []
  # -- Further containers
  extraContainers: []
  # -- Init containers
  initContainers: []
  # -- Entries of /etc/hosts
  hostAliases: []
  # -- DNS settings of pods
  dnsConfig: {}

# Brokers serve clients. They share nothing but the database: scale them by load.
broker:
  image:
    # -- Repository of the image
    repository: queenmq/queen-broker
    # -- Tag; wins over `image.tag`
    tag: ""
    # -- Digest (`sha256:...`); wins over any tag
    digest: ""
  # -- Number of brokers, and the least number while `broker.autoscaling` is enabled
  replicas: 2
  # -- Connections of each broker. The defaults of all services fit a PostgreSQL of 100
  # connections while three brokers are updated
  poolSize: 10
  # -- Further connections of each broker, for keys and timers
  keyValuePoolSize: 4
  # -- Resources. There is no CPU limit on purpose: throttled brokers hold their database
  # transactions for longer, which all others wait for
  resources:
    requests:
      cpu: 500m
      memory: 512Mi
    limits:
      memory: 2Gi
  # What fills the memory of a broker, at the most. Rendering fails when all of it is more
  # than the memory limit.
  memory:
    # -- What is remembered of dedup windows
    dedupCacheMiB: 512
    # -- What is remembered of delivered batches
    ackRegistryMiB: 64
    # -- Large segments that were delivered in part
    segmentCacheMiB: 32
    # -- Bodies of requests at work. Their items and large pops share as much again, and slow uploads take an eighth. Below 256, a request with more items than fit gets 413
    requestBodiesMiB: 256
    # -- Everything else: the process, its connections, and 128 MiB for pop responses and their segments. The broker counts on 192
    baseMiB: 192
  # -- Largest body of a request
  maxBodyMiB: 64
  longPoll:
    # -- How long a pop waits that does not say
    defaultSeconds: 30
    # -- The longest wait that clients ask for. Timeouts of Ingress and route must be longer
    maxSeconds: 60
    # -- Pops that may wait at once, per broker; about 8 KiB each
    maxParked: 20000
  shutdown:
    # -- How long a broker goes on serving after it was told to stop: unready, until
    # endpoints and proxies have forgotten it
    delaySeconds: 5
  # -- How long a new broker has to be ready to count as available. So long, an update waits
  # before it stops the next one: brokers that end do not pile up, with their connections
  minReadySeconds: 5
  autoscaling:
    # -- Scale brokers by their load. Needs metrics-server, or what stands for it; without,
    # there is the least number. Where it is switched on later, brokers are down to one for
    # some seconds, until the autoscaler has seen them
    enabled: true
    # -- (int) Least number of brokers; `broker.replicas` where it is not set
    minReplicas: null
    # -- Most brokers; see `database.maxConnections` before raising it
    maxReplicas: 3
    # -- (int) Processor time to aim at, in percent of the request
    targetCPUPercent: 75
    # -- (int) Memory to aim at, in percent of the request. Caches fill with time and are not a
    # sign of load, so there is no default
    targetMemoryPercent: null
    # -- (int) Waiting pops per broker to aim at. Needs an adapter that serves
    # `queen_pop_parked` as a custom metric of pods
    targetParkedPops: null
    # -- (int) Messages that consumer groups lag behind, per broker, to aim at. Needs an adapter
    # that serves `queen_consumer_group_lag_messages` as an external metric
    targetLagMessages: null
    # -- Further metrics as Kubernetes has them
    metrics: []
    # -- How fast brokers come and go: twice as many in a minute, one less in two minutes
    # after ten quiet ones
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
    # -- Protect brokers when nodes are drained; only where there are two or more
    enabled: true
    # -- How many may be away at once
    maxUnavailable: 1

# Maintainers delete what retention lets go, and keep statistics. One leads, and the
# others stand by.
maintainer:
  # -- Run maintainers. Without any, nothing is ever deleted
  enabled: true
  image:
    # -- Repository of the image
    repository: queenmq/queen-maintainer
    # -- Tag; wins over `image.tag`
    tag: ""
    # -- Digest (`sha256:...`); wins over any tag
    digest: ""
  # -- Number of maintainers
  replicas: 2
  # -- Connections of each maintainer, beside the one that the leader holds its lock on
  poolSize: 4
  # -- Resources
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
    limits:
      memory: 256Mi
  pdb:
    # -- Protect maintainers when nodes are drained; only where there are two or more
    enabled: true
    # -- How many may be away at once
    maxUnavailable: 1

# Sweepers fire timers and delete expired keys. They share the work.
sweeper:
  # -- Run sweepers. Without any, timers wait and expired keys stay
  enabled: true
  image:
    # -- Repository of the image
    repository: queenmq/queen-sweeper
    # -- Tag; wins over `image.tag`
    tag: ""
    # -- Digest (`sha256:...`); wins over any tag
    digest: ""
  # -- Number of sweepers, and the least number while `sweeper.autoscaling` is enabled
  replicas: 2
  # -- Connections of each sweeper: for fires and claims, for upkeep, switches and metrics.
  # Each further fire at once (`QUEEN_SWEEPER_PARALLELISM`) takes one more
  poolSize: 4
  # -- Resources. Payloads of timers of a MiB and more take several hundred MiB
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
    limits:
      memory: 512Mi
  autoscaling:
    # -- Scale sweepers by their load
    enabled: false
    # -- (int) Least number of sweepers; `sweeper.replicas` where it is not set
    minReplicas: null
    # -- Most sweepers; see `database.maxConnections` before raising it
    maxReplicas: 3
    # -- (int) Processor time to aim at, in percent of the request
    targetCPUPercent: 75
    # -- (int) Memory to aim at, in percent of the request
    targetMemoryPercent: null
    # -- Further metrics as Kubernetes has them, such as due timers
    metrics: []
    # -- How fast sweepers come and go
    behavior:
      scaleDown:
        stabilizationWindowSeconds: 600
        policies:
          - type: Pods
            value: 1
            periodSeconds: 120
  pdb:
    # -- Protect sweepers when nodes are drained; only where there are two or more
    enabled: true
    # -- How many may be away at once
    maxUnavailable: 1

# Brokers and sweepers tell each other where to look, which saves up to a second of
# waiting. Nothing depends on it.
hints:
  # -- Exchange hints
  enabled: true
  # -- Port, TCP and UDP
  port: 6633
  # -- Secret with the key that encrypts hints. Without one, a key is made at installation
  # and kept on upgrades, as it is looked up in the cluster. Tools that only render
  # (`helm template`, Argo CD) cannot look it up and would make another one each time: give
  # them a secret
  existingSecret: ""
  # -- Key of that secret
  secretKey: gossip-key

# Tokens. Needs a broker that supports them: 0.1.0 refuses to start with them.
auth:
  # -- Ask clients for a JSON web token
  enabled: false
  # -- Algorithms that are accepted: `HS256`, `HS384`, `HS512`, `RS256` (and longer ones),
  # `RS384`, `RS512`, `EdDSA`, or `auto` for all of them
  algorithm: HS256
  # -- Secret with the key material
  existingSecret: ""
  secretKeys:
    # -- Key of the shared secret, for HS algorithms. With `auto`, empty the one that there is not
    secret: jwt-secret
    # -- Key of a public key in PEM, for the others. Empty it to use `auth.jwks` instead
    publicKey: jwt-public-key
  jwks:
    # -- Where public keys are fetched from
    url: ""
    # -- How often
    refreshSeconds: 3600
    # -- How long a fetch may take
    timeoutMilliseconds: 5000
  # -- Issuer that tokens must have
  issuer: ""
  # -- Audience that tokens must have
  audience: ""
  # -- How much clocks may differ
  clockSkewSeconds: 30
  # -- Paths without a token
  skipPaths:
    - /health
    - /metrics/prometheus
    - /metrics
    - /
  claims:
    # -- Claim with one role
    role: ""
    # -- Claim with a list of roles
    roles: ""
  roles:
    # -- Name of the role that may do everything
    admin: ""
    # -- Name of the role that may push and pop
    readWrite: ""
    # -- Name of the role that may only read
    readOnly: ""
    # -- Name of the role that may only push
    writeOnly: ""

# Tenants. Needs a broker that supports them: 0.1.0 refuses to start with them.
tenancy:
  # -- Take the tenant from the header `x-queen-tenant`
  header: false
  # -- Confirm that nobody but a proxy reaches the brokers, which sets that header
  trustedProxy: false

# Encryption of payloads. Needs a broker that supports it: 0.1.0 warns and stores plain text.
encryption:
  # -- Secret with the key, 64 hexadecimal digits
  existingSecret: ""
  # -- Key of that secret
  secretKey: encryption-key

# A disk for pushes while the database is away. Needs a broker that supports it: 0.1.0
# warns and does without. Brokers then are a StatefulSet with a volume each.
spool:
  # -- Give brokers a spool
  enabled: false
  # -- Where it is mounted
  mountPath: /var/lib/queen/buffers
  volume:
    # -- Size of each volume, such as `5Gi`; has to be set
    size: ""
    # -- Storage class; that of the cluster without one
    storageClassName: ""
    # -- Access modes
    accessModes:
      - ReadWriteOnce
    # -- Annotations of the claims
    annotations: {}
    # -- What becomes of the volumes when the StatefulSet is deleted: `Retain` or `Delete`
    whenDeleted: Retain
    # -- What becomes of the volume of a broker that is scaled away: `Retain` or `Delete`.
    # What it holds is only delivered by a broker that has it again
    whenScaled: Retain

# Where clients reach the brokers.
service:
  # -- Type
  type: ClusterIP
  # -- Port
  port: 6632
  # -- (int) Port of the nodes, for the type NodePort
  nodePort: null
  # -- Labels
  labels: {}
  # -- Annotations
  annotations: {}
  # -- Class of the load balancer
  loadBalancerClass: ""
  # -- Networks that may use the load balancer
  loadBalancerSourceRanges: []
  # -- `Local` keeps the addresses of clients of a load balancer
  externalTrafficPolicy: ""
  sessionAffinity:
    # -- Send a client to the same broker again. Nothing needs it: any broker answers any request
    enabled: false
    # -- How long it is remembered
    timeoutSeconds: 10800

ingress:
  # -- Make an Ingress
  enabled: false
  # -- Class
  className: ""
  # -- Whose annotations for timeouts and sizes are added: `nginx`, `haproxy`,
  # `haproxy-ingress`, `alb`, or `none`, which leaves them to `ingress.annotations`
  controller: nginx
  # -- Annotations; they win over those that are added
  annotations: {}
  # -- Labels
  labels: {}
  # -- Hosts and their paths
  hosts:
    - host: queen.example.com
      paths:
        - path: /
          pathType: Prefix
  # -- TLS, as Kubernetes has it
  tls: []
  # -- Timeout of a request; longer than `broker.longPoll.maxSeconds`
  timeoutSeconds: 75

gateway:
  # -- Make an HTTPRoute of the Gateway API
  enabled: false
  # -- Gateways that it belongs to; one at least
  parentRefs: []
  # -- Host names
  hostnames: []
  # -- Labels
  labels: {}
  # -- Annotations
  annotations: {}
  # -- Requests that it takes
  matches:
    - path:
        type: PathPrefix
        value: /
  # -- Filters, as the Gateway API has them
  filters: []
  # -- Timeout of a request; longer than `broker.longPoll.maxSeconds`
  timeoutSeconds: 75

networkPolicy:
  # -- Restrict who reaches the pods, and what the pods reach: DNS, PostgreSQL, traces, hints
  enabled: false
  # -- Who reaches the brokers; everybody in the namespace by default. Add your Ingress or
  # Gateway. An empty list is everybody
  clients:
    - podSelector: {}
  # -- Who reaches the operations ports. An empty list is everybody
  scrapers:
    - namespaceSelector: {}
      podSelector:
        matchLabels:
          app.kubernetes.io/name: prometheus
  dns:
    # -- Where DNS is. With a DNS cache on each node, add its address
    to:
      - namespaceSelector: {}
        podSelector:
          matchLabels:
            k8s-app: kube-dns
    # -- Its ports, where pods listen; OpenShift needs 5353
    ports: [53]
  database:
    # -- Where PostgreSQL is: pods, namespaces or networks (`ipBlock`). An empty list is everywhere
    to: []
    # -- (int) Its port; that of `database.port` where it is not set
    port: null
  otlp:
    # -- Where traces go; only with `telemetry.endpoint`. An empty list is everywhere
    to: []
    # -- (int) Its port; that of the endpoint where it is not set
    port: null
  # -- Further rules for what services may reach, as Kubernetes has them, such as `auth.jwks.url`
  extraEgress: []

# The custom resources of the Prometheus operator have to be installed for what is enabled.
monitoring:
  serviceMonitor:
    # -- Have brokers scraped
    enabled: false
    # -- How often; Prometheus decides without
    interval: ""
    # -- How long a scrape may take; Prometheus decides without
    scrapeTimeout: ""
    # -- Labels, such as those that your Prometheus looks for
    labels: {}
    # -- Annotations
    annotations: {}
    # -- Relabelings of targets
    relabelings: []
    # -- Relabelings of series
    metricRelabelings: []
  podMonitor:
    # -- Have maintainers and sweepers scraped
    enabled: false
    # -- How often; Prometheus decides without
    interval: ""
    # -- How long a scrape may take; Prometheus decides without
    scrapeTimeout: ""
    # -- Labels, such as those that your Prometheus looks for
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
    # -- Labels, such as those that your Prometheus looks for
    labels: {}
    # -- Annotations
    annotations: {}
  dashboards:
    # -- Add the dashboards of deploy/grafana as ConfigMaps for the sidecar of Grafana
    enabled: false
    # -- Labels that the sidecar looks for
    labels:
      grafana_dashboard: "1"
    # -- Annotations, such as the folder (`grafana_folder: Queen`)
    annotations: {}

# Traces, by OpenTelemetry.
telemetry:
  # -- Where they go, such as `http://collector.observability:4318`; without it none are made
  endpoint: ""
  # -- `grpc` or `http/protobuf`
  protocol: http/protobuf
  # -- Send traces
  traces: true
  # -- Send metrics too; they can be scraped in any case
  metrics: false
  # -- Which traces are recorded
  sampler: parentbased_traceidratio
  # -- The part of them, from 0 to 1, for a sampler that takes a part
  samplerRatio: 0.05
  # -- Further attributes of the resource; those of pod, node and namespace are there already
  resourceAttributes: {}
  headersSecret:
    # -- Secret with headers for the endpoint, such as `authorization=...`
    name: ""
    # -- Its key
    key: headers

serviceAccount:
  # -- Make a service account; none of the services calls the API of Kubernetes
  create: true
  # -- Its name; that of the release without one
  name: ""
  # -- Annotations
  annotations: {}
  # -- Mount its token into pods
  automount: false

# The pod of `helm test`.
tests:
  # -- Make it
  enabled: true
  # -- Resources
  resources:
    requests:
      cpu: 10m
      memory: 32Mi
    limits:
      memory: 128Mi
  # -- Annotations of the pod, beside those that make it a hook
  podAnnotations: {}

# -- Further objects, as maps or as texts. Only here, templates are rendered
extraObjects: []
