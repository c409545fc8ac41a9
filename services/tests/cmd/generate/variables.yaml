# The manual's pages of variables. make generate adds each default and alias from the tags of the services' settings,
# and fails unless both have the same variables. `defaults` is for a default that no tag gives.

docs/reference/variables.md:
  title: Variables
  text: |
    Most installations set only these. [Configuration](../configuration.md) explains them, and the [tuning variables](../internals/tuning.md) are listed apart.

    | Goal | Variables |
    | --- | --- |
    | Connect to [PostgreSQL](#postgresql), within its `max_connections` | `PG_URL`, `DB_POOL_SIZE` |
    | Let several processes [work together](#mesh) | `QUEEN_MESH_PEERS`, `QUEEN_SYNC_SECRET` |
    | Require [tokens](#authentication-and-tenancy) | `JWT_SECRET` |
    | Give new queues retry delays and retention | `QUEEN_QUEUE_DEFAULTS` |
    | Restart [brokers](#broker) without client errors | `QUEEN_SHUTDOWN_DELAY_MS` |
    | Fit a memory limit | `QUEEN_DEDUP_CACHE_MB`, `QUEEN_MAX_INFLIGHT_BYTES` |
    | Use [keys or timers](#keys-and-timers) heavily | `QUEEN_KV_READ_RATE`, `QUEEN_KV_WRITE_RATE`, `QUEEN_KV_CELL_RATE` |
    | Collect [logs](#logs-metrics-and-traces) | `QUEEN_LOG_JSON`, `LOG_LEVEL` |
  sections:
    - title: PostgreSQL
      readBy: [broker, maintainer, sweeper]
      variables:
        PG_URL: "A [connection URL](../configuration.md#connecting). It replaces the next seven variables, and setting both is an error."
        PG_HOST: "Host name, address or socket directory of PostgreSQL or of a [pooler in session mode](../configuration.md#poolers). A connection string is rejected, because its password would be logged."
        PG_PORT: Port.
        PG_USER: Role.
        PG_PASSWORD: Password.
        PG_DATABASE: "Database. Alias: `PG_DB`."
        PG_USE_SSL: True means `sslmode=verify-full`, and false `sslmode=disable`. If it is unset, the default of `sslmode` applies.
        PG_SSL_REJECT_UNAUTHORIZED: Verify the server's certificate.
        PG_SSL_ROOT_CERT: The certificate authority to trust, as PEM text rather than a path. It also works with `PG_URL`.
        PG_SSL_ROOT_CERT_FILE: "A file of authorities to trust, in place of `PG_SSL_ROOT_CERT`. It [can be replaced](../configuration.md#rotating-credentials), like the files below."
        PG_SSL_CERT_FILE, PG_SSL_KEY_FILE: A client certificate and its unencrypted key, as PEM files. They need TLS.
        PGSSLMODE, PGSSLROOTCERT, PGSSLCERT, PGSSLKEY, PGSSLPASSWORD, PGSSLNEGOTIATION, PGCHANNELBINDING, PGREQUIREAUTH: As in libpq, each applies unless the URL has its parameter. Of `PGSSLMODE` and `PG_USE_SSL`, the stricter one applies. No other variable of libpq is read.
        PG_URL_FILE: A file with the URL, in place of `PG_URL`.
        PG_PASSWORD_FILE: A file with the password on one line, in place of `PG_PASSWORD`. It overrides a password in `PG_URL`.
        DB_POOL_SIZE: "Size of the connection pool; see the [budget](../configuration.md#connections). A sweeper needs more connections than `QUEEN_SWEEPER_PARALLELISM`."
        QUEEN_STMT_TIMEOUT_MS: Timeout of one database call, at most 100000.
        QUEEN_KEEP_SYNCHRONOUS_COMMIT: "Use `synchronous_commit` as PostgreSQL has it, instead of [raising it to `on`](services.md#sessions). With a lower value, a crash or a failover can lose confirmed messages."
        QUEEN_BOOT_DB_WAIT_MS: "How long startup waits for PostgreSQL before it exits with code 1. A broker with a spool [starts without it](../spool.md#starting-during-an-outage)."
      defaults:
        DB_POOL_SIZE: "broker 40, maintainer 4, sweeper 8"
      notes: |
        `PG_URL` must name a host, a user and a database. In a password, write `/` as `%2F` and `@` as `%40`. Neither is logged.

        | Parameter of the URL | Meaning |
        | --- | --- |
        | `sslmode` | `disable`, `require` (accepts any certificate), `verify-ca` or `verify-full`. The default is `verify-full` if a certificate authority is given. Otherwise it is `require`, or `disable` for loopback and sockets without any setting of TLS. `prefer` and `allow` are rejected, because they can fall back to plain text. |
        | `sslrootcert` | File of trusted authorities, or `system`. With an authority, `require` means `verify-ca`, as in libpq. |
        | `sslcert`, `sslkey`, `sslpassword` | Client certificate file, key file and the key's password. |
        | `host`, `port`, `user`, `password`, `dbname` | Alternatives to the parts before the `?`. For a socket: `postgres:///queen?host=/run/postgresql&user=queen`. |
        | `target_session_attrs` | `read-write`, `primary` or `any`. With several hosts the default is `read-write`. |
        | `connect_timeout` | Seconds to wait for each host. The default is 5. |
        | `passfile` | A password file in the format of libpq, with lines `host:port:database:user:password`. The URL must then have no password. |
        | `application_name` | The name in `pg_stat_activity`, in place of `queen-broker`, `queen-maintainer` and `queen-sweeper`. The runbooks expect a name that begins with `queen-`. |
        | `channel_binding`, `require_auth`, `sslnegotiation` | As in libpq. |
    - title: Mesh
      readBy: [broker, sweeper]
      text: "See [Several processes](../configuration.md#several-processes)."
      variables:
        QUEEN_MESH_PEERS: Comma-separated brokers and sweepers, as `host` or `host:port`. A name may resolve to many addresses. If it is empty, no hints are sent and no port is opened.
        QUEEN_SYNC_SECRET: Encrypts the mesh, and must be the same everywhere. Peers require it.
        QUEEN_FORWARDING: A broker forwards small pushes, claims and acks to their queue's preferred broker, and serves those of others.
        QUEEN_MESH_PORT: TCP and UDP port for hints and for calls between brokers.
        QUEEN_MESH_BIND_ADDR: Host or address to listen on. The default is the broker's own address, and for a sweeper `QUEEN_BIND_ADDR` if that is set.
        QUEEN_MESH_ADVERTISE_HOST: The `host` or `host:port` at which peers reach this process.
        QUEEN_SYNC_ENABLED: If false, the mesh is off regardless of the other settings.
      defaults:
        QUEEN_MESH_ADVERTISE_HOST: "detected"
    - title: Broker
      readBy: [broker]
      variables:
        PORT: Port of the HTTP API.
        QUEEN_TLS_CERT: "Path of a PEM certificate chain. Switches the client listener to [TLS](../security.md#tls) with HTTP/2. The files are read again when they change."
        QUEEN_TLS_KEY: Path of its PEM private key.
        QUEEN_TLS_CLIENT_CA: Path of PEM CA certificates. Every client must then present a certificate that one of them signed.
        QUEEN_QUEUE_DEFAULTS: "A JSON object of options: the [defaults of new queues](options.md#defaults-for-new-queues), which a tenant's own overlay. Without it the stored ones stay."
        QUEEN_DASHBOARD: "Serve the [dashboard](../monitoring.md#the-dashboard) at `/` of the API's port."
        QUEEN_APPLY_SCHEMA: Install or upgrade the schema at startup.
        QUEEN_PREFLIGHT_CONFIRM: "Comma-separated [upgrade steps](../upgrades.md#from-040) that `preflight` takes as done."
        QUEEN_RUNTIME_ROLE: "Comma-separated roles that are granted runtime access when the schema is applied. See [Two roles](../configuration.md#two-roles)."
        QUEEN_SHUTDOWN_DELAY_MS: How long the broker keeps serving after SIGTERM, at most 300000. Meanwhile it reports unready and closes each connection after its response.
        DEFAULT_SUBSCRIPTION_MODE: "Where a new consumer group starts: `all` or `new`."
        DEFAULT_TIMEOUT: Milliseconds that a `wait=true` pop waits if it has no `timeout`.
        QUEEN_PUSH_DEADLINE_MS: How long a push is retried before its items are reported as `failed`. An attempt that has begun may take up to `QUEEN_STMT_TIMEOUT_MS`.
        QUEEN_PROPAGATE_TRACE: "Copy the `traceparent` and `tracestate` of a push or a transaction into the [headers](../producing.md#headers) of its messages."
        QUEEN_MAX_BODY_BYTES: Largest request body, both before and after decompression. A larger one gets 413.
        QUEEN_MAX_INFLIGHT_BYTES: "Total size of request bodies in memory, at least `QUEEN_MAX_BODY_BYTES`. It also sizes the [other memory budgets](../internals/memory.md#budgets)."
        QUEEN_MAX_PARKED_POPS: "Number of pops that may wait at once. Further ones get 429. A waiting [fetch](limits.md#messages) counts as four or more, and an ephemeral pop as [two to six](../internals/memory.md)."
        QUEEN_DEDUP_CACHE_MB: Memory for the transaction ids in deduplication windows. A partition takes under 1 KiB, up to about 32 bytes for each of its newest 4,096 ids, and 8 for each older one.
    - title: Authentication and tenancy
      readBy: [broker, check]
      text: See [Security](../security.md) and [Tenants](../cells.md).
      variables:
        JWT_ENABLED: Require a token on all routes that are not public. If it is unset, any other `JWT_*` variable switches tokens on. False lets anyone use the broker on any address, and cannot be combined with a key.
        JWT_ALGORITHM: "The accepted algorithm: `HS256`, `HS384`, `HS512`, `RS256` (which includes the next two), `RS384`, `RS512`, `PS256`, `PS384`, `PS512`, `ES256`, `ES384` or `EdDSA`. `auto` accepts all for which there is a key, and is the default if there is no `JWT_SECRET`."
        JWT_SECRET: The secret for `HS*` tokens, at least 32 bytes. It is used as it is, not decoded.
        JWT_ALLOW_WEAK_SECRET: Accept a shorter secret.
        JWT_PUBLIC_KEY: The content of one or more PEM public keys or certificates. Line breaks may be written as `\n`. If it is set, the JWKS is not used.
        JWT_JWKS_URL: Where to fetch public keys. It needs `JWT_AUDIENCE` or `JWT_CLIENT_ID`. Redirects are not followed.
        JWT_JWKS_CA_CERT: Path of the PEM certificates to trust for that URL, instead of the public ones. It is read for each fetch.
        JWT_JWKS_REFRESH_INTERVAL: Seconds between fetches.
        JWT_JWKS_TIMEOUT_MS: Timeout of one fetch.
        JWT_ISSUER, JWT_AUDIENCE: If set, the required `iss`, and a value that `aud` must contain. With `JWT_PUBLIC_KEY`, a token that has an `aud` needs `JWT_AUDIENCE` or `JWT_CLIENT_ID`.
        JWT_CLIENT_ID: If set, the required `client_id`, or a JSON array of the accepted ones.
        JWT_CLOCK_SKEW: Seconds of tolerance for `exp`, `nbf` and `iat`.
        JWT_ROLES_CLAIM, JWT_ROLES_ARRAY_CLAIM: "The claims that hold roles, by name or [path](providers.md#how-claims-are-read). Each may be a string or an array, and scopes are split at spaces. With a JWKS, naming one removes the default of the other."
        JWT_ROLE_ADMIN, JWT_ROLE_READ_WRITE, JWT_ROLE_READ_ONLY, JWT_ROLE_WRITE_ONLY: The value in those claims that grants each role, or a JSON array of values. `[]` grants it to nobody. With a JWKS, set all four or none.
        JWT_SKIP_PATHS: Paths that need no token, even admin routes, but never `/metrics/prometheus`. An entry that ends in `/` is a prefix, except `/` itself.
        JWT_QUEUES_CLAIM: "The claim that [limits a token to some queues](../security.md#limiting-a-caller-to-some-queues), by name or path. Every token then needs it. If it is unset, the claim is `queues`, and optional."
        JWT_TENANT_CLAIM: The claim that holds the tenant's UUID, by name or path. Switches tenancy on.
        JWT_TENANT_FROM_NAME: "That claim holds a [name](../cells.md#tenants-by-name), from which the UUID is derived."
        JWT_DEFAULT_TENANT_NAME: The name that stands for the default tenant.
        QUEEN_TENANCY_HEADER: Take the tenant from the header `x-queen-tenant`.
        QUEEN_KV_TRUSTED_PROXY: Confirms that only a proxy which sets that header can reach the broker. The header requires it.
    - title: Process
      readBy: [broker, maintainer, sweeper]
      variables:
        QUEEN_BIND_ADDR: "Host or address to listen on, without a port. The images set `0.0.0.0`, which is also the default of a broker with tokens, with `QUEEN_TENANCY_HEADER` or with `JWT_ENABLED=false`. Any other broker [accepts only loopback](../security.md#without-tokens)."
        QUEEN_OPS_ADDR: Address of the operations listener, which serves health checks and metrics. Without a host it uses `QUEEN_BIND_ADDR`. An empty value disables it.
        QUEEN_ALLOWED_ORIGINS: Comma-separated origins, such as `http://localhost:3000`, whose pages may send requests to ports that need no token, and get the headers of CORS from the API.
        QUEEN_ALLOWED_HOSTS: Comma-separated host names that ports without tokens serve, besides `localhost` and IP addresses. If it is empty, only ports on loopback check the host.
        QUEEN_PPROF: Serve Go profiles on the operations listener.
        QUEEN_SERVER_ID: Name of this instance in logs and statistics. The default is `HOSTNAME`.
        QUEEN_SHUTDOWN_TIMEOUT_MS: Time allowed for running work to finish at shutdown. On a broker it starts after the shutdown delay.
        GOMEMLIMIT, GOGC: Settings of Go's garbage collector. A broker [derives a memory limit](../internals/memory.md) from its settings, and uses a `GOGC` of 150 once its heap reaches 64 MiB.
      defaults:
        QUEEN_BIND_ADDR: "`127.0.0.1`"
        QUEEN_OPS_ADDR: "broker `:6640`, maintainer `:6641`, sweeper `:6642`"
        GOMEMLIMIT, GOGC: ""
    - title: Logs, metrics and traces
      readBy: [broker, maintainer, sweeper]
      variables:
        LOG_LEVEL: "The log level: `trace`, `debug`, `info`, `warn`, `error` or `off`."
        QUEEN_LOG_JSON: Log one JSON object per line.
        QUEEN_METRICS_MAX_QUEUES: Number of queues that get their own Prometheus series, the oldest first, at most 100000. The rest share `queue="other"`. A maintainer exports twice as many series for consumer groups. With 1000 queues a broker's scrape is about 1 MB.
        OTEL_TRACES_SAMPLER, OTEL_TRACES_SAMPLER_ARG: Which traces are recorded.
        OTEL_PROPAGATORS: Also accepts `b3`, `b3multi`, `jaeger`, `xray`, `ottrace` and `none`.
        OTEL_SDK_DISABLED: Disables tracing and the exporters. The Prometheus endpoints keep working, because alerts and autoscalers depend on them.
        OTEL_EXPORTER_OTLP_ENDPOINT, OTEL_TRACES_EXPORTER, OTEL_METRICS_EXPORTER: Switch the exporters of traces and metrics on.
        OTEL_*: The other standard OpenTelemetry variables.
      defaults:
        OTEL_PROPAGATORS: "`tracecontext,baggage`"
        OTEL_*: ""
      notes: |
        An invalid OpenTelemetry value gets a warning and counts as unset. One malformed pair discards all of `OTEL_RESOURCE_ATTRIBUTES`.
    - title: Encryption
      readBy: [broker, sweeper]
      text: Brokers and sweepers need the same keys.
      variables:
        QUEEN_ENCRYPTION_KEY: "The key that [encrypts the payloads](../encryption.md) of queues with `encryptionEnabled`: exactly 64 hexadecimal digits."
        QUEEN_ENCRYPTION_OLD_KEYS: "Further keys, separated by commas, that only decrypt. See [Rotating the key](../encryption.md#rotating-the-key)."
    - title: Spool
      readBy: [broker]
      variables:
        FILE_BUFFER_DIR: The folder of the [spool](../spool.md). Without one, pushes fail while the database is away.
        FILE_BUFFER_MAX_BYTES: The most that the spool's files may hold. A push that does not fit gets 503.
    - title: Keys and timers
      readBy: [broker]
      text: "A rate of 0 means no limit, and a request over a rate gets 429. A [quota](../cells.md#grants-and-quotas) replaces the rates for one tenant."
      variables:
        QUEEN_KV_READ_RATE, QUEEN_KV_READ_BURST: Key reads per second, tenant and broker, and the burst (0 is twice that).
        QUEEN_KV_WRITE_RATE, QUEEN_KV_WRITE_BURST: The same for key writes and scheduled timers together.
        QUEEN_KV_CELL_RATE: Key operations per second of all tenants together at one broker.
        QUEEN_KV_POOL_SIZE: Additional connections for keys and timers.
        QUEEN_KV_MAX_VALUE_BYTES: Largest value. The database enforces the default as a maximum.
        QUEEN_KV_MAX_KEY_BYTES: Longest key. The database enforces the default as a maximum.
        QUEEN_KV_MAX_OPS_PER_CALL: Key operations per request, at most 256.
        QUEEN_KV_MAX_KEYS_PER_CALL: Keys per request, at most 4096.
        QUEEN_KV_PREFIX_LIMIT: Largest page of `getPrefix`, at most 1000.
        QUEEN_KV_REQUIRE_GRANT: "Reject tenants that have no [grant](../cells.md#grants-and-quotas). The default tenant needs one only if you set this to true yourself."
        QUEEN_TIMERS_MAX_PAYLOAD_BYTES: Largest timer payload after base64 decoding, at most 64 MiB.
        QUEEN_TIMERS_MAX_HORIZON_S: How far ahead a timer may be scheduled, at most 100 years.
        QUEEN_TIMERS_MAX_OPS_PER_CALL: Timer operations per request, at most 1024.
      defaults:
        QUEEN_KV_POOL_SIZE: "`DB_POOL_SIZE` / 10, from 4 to 32"
        QUEEN_KV_REQUIRE_GRANT: "`true` with tenancy"
    - title: Webhooks
      readBy: [broker]
      text: Give all brokers the same values, because any of them may run a [webhook](../webhooks.md). `queen dev` allows loopback and shows responses.
      variables:
        QUEEN_WEBHOOK_ALLOW: "[Where a broker may connect](../webhooks.md#where-a-broker-may-connect): ranges, single addresses and `public`, separated by commas. Without an entry, webhooks are off."
        QUEEN_WEBHOOK_CA_CERT: Path of the PEM certificates to trust for endpoints, besides the public ones.
        QUEEN_WEBHOOK_CLIENT_CERT, QUEEN_WEBHOOK_CLIENT_KEY: Paths of the PEM certificate and its key, for endpoints that ask for one.
        QUEEN_WEBHOOK_PROXY: "The [proxy](../webhooks.md#proxy-and-certificates) for all requests, such as `http://user:password@proxy:3128`. It may use `https`."
        QUEEN_WEBHOOK_SHOW_RESPONSES: "Show admins the start of the [response](../webhooks.md#responses) to a failed request."
        QUEEN_WEBHOOK_MAX_PER_TENANT: The most webhooks of one tenant, from 1 to 1048576.
    - title: SQS API
      readBy: [broker]
      text: The port of the [SQS API](../sqs.md) shares `QUEEN_BIND_ADDR`, TLS and the memory budgets with `PORT`.
      variables:
        QUEEN_SQS_PORT: The port. 0 switches the API off.
        QUEEN_SQS_URL: The scheme, host and port in queue URLs, such as `https://sqs.example.com`. Set it behind a proxy that terminates TLS.
        QUEEN_SQS_REGION: The region in ARNs. Clients may sign for any region.
        QUEEN_SQS_LONG_DELAYS: Allow a `DelaySeconds` above 15 minutes, up to the queue's retention period.
        QUEEN_SQS_KEYS_FILE: Path of the access keys, required with authentication or tenancy. Without it, signatures are not checked and every client is an admin.
      defaults:
        QUEEN_SQS_URL: "the origin of the request"
      notes: |
        The keys file is a JSON array of objects with these fields:

        | Field | Value |
        | --- | --- |
        | `accessKeyId` | 1 to 128 letters, digits and `_.@+-`, different for each key. |
        | `secretAccessKey` | Any text that is not empty and has no white space at either end. |
        | `role` | `admin`, `read-write`, `read-only` or `write-only`. |
        | `tenant` | Optional: a UUID. Any tenant but the default one needs tenancy. |
        | `queues` | Optional: the [names and prefixes](../security.md#limiting-a-caller-to-some-queues) to which the key is limited. |

        A broker does not start with an invalid file. It reads the file again every second; if it has become invalid or
        unreadable, the broker logs a warning and keeps the previous keys. An empty array revokes all keys.
    - title: Ephemeral queues
      readBy: [broker]
      text: Each limit holds for one broker. See [Ephemeral queues](../ephemeral.md).
      variables:
        QUEEN_EPHEMERAL_MAX_BYTES: Memory of all ephemeral queues, including overhead.
        QUEEN_EPHEMERAL_QUEUE_MAX_BYTES: Default and ceiling of a queue's `maxBytes`.
        QUEEN_EPHEMERAL_QUEUE_MAX_LENGTH: Default and ceiling of a queue's `maxLength`.
        QUEEN_EPHEMERAL_LEASE_S: Default of `leaseSeconds`, clamped to 1 to 86400.
        QUEEN_EPHEMERAL_RETRY_LIMIT: Default of `retryLimit`, clamped to 1 to 1000.
        QUEEN_EPHEMERAL_IMPLICIT_IDLE_S: How long an empty queue that is not declared outlives its last use. 0 keeps it.
        QUEEN_EPHEMERAL_RATE: Messages a second that one tenant may push, at least 1.
        QUEEN_EPHEMERAL_BURST: The burst of that rate, at least 1.
        QUEEN_EPHEMERAL_REQUIRE_GRANT: "Reject tenants that have no [grant](../cells.md#grants-and-quotas). The default tenant needs one only if you set this to true yourself."
      defaults:
        QUEEN_EPHEMERAL_REQUIRE_GRANT: "`true` with tenancy"
    - title: Maintainer
      readBy: [maintainer]
      text: A value below its minimum is raised to the minimum, with a warning.
      variables:
        RETENTION_INTERVAL: Milliseconds between the starts of two retention cycles, at most one day.
        QUEEN_PARTITION_CLEANUP_ENABLED: Remove partitions that are empty and unused. Without it, `partitionIdleSeconds` has no effect either.
        PARTITION_CLEANUP_DAYS: Days that a partition must be unused before it is removed, at least 1. A queue's `partitionIdleSeconds` replaces it.
        METRICS_RETENTION_DAYS: Days to keep stored metrics and the retention history, at least 1.
        QUEEN_TRACE_RETENTION_DAYS: Days to keep the traces of messages, up to 36500. With 0 they have no maximum age.
        STATS_INTERVAL_MS: How often queue statistics are updated, at least 1000.
        RETAINED_BYTES_INTERVAL_MS: How often the stored bytes are summed, at least 1000.
    - title: Sweeper
      readBy: [sweeper]
      variables:
        QUEEN_SWEEPER: If false, the process runs and reports ready but does no work.
        QUEEN_SWEEPER_LEASE_MS: How long a claimed timer is reserved for one sweeper, at least 100.
        QUEEN_SWEEPER_MAX_ATTEMPTS: Permanent failures after which a timer is dead-lettered. Database outages do not count.
        QUEEN_SWEEPER_DEDUP_CACHE_MB: Memory for the dedup windows of partitions to which `queen.send` passes a `transaction_id`, counted as for `QUEEN_DEDUP_CACHE_MB`. A window that does not fit is read again for every move, which delays all staged messages.
        QUEEN_KV_USAGE_EVERY_MS: How often each tenant's usage is measured, at least 1000.
    - title: The check command
      readBy: [check]
      text: "These are for [`queen-broker check`](../install.md#checking-an-installation)."
      variables:
        QUEEN_URL: The broker to test. The default is `PORT` on this machine, with HTTPS and the certificate of `QUEEN_TLS_CERT` if that is set.
        QUEEN_TOKEN: An admin token, as with `--token`. Without one, the command signs its own if `JWT_SECRET` is set.
        QUEEN_CA_CERT, QUEEN_SERVER_NAME: The authorities to trust and the name to expect, as with `--ca-cert` and `--server-name`.
        QUEEN_CLIENT_CERT, QUEEN_CLIENT_KEY: A client certificate and its key, as with `--client-cert` and `--client-key`.
      defaults:
        QUEEN_URL: ""
        QUEEN_TOKEN: ""
        QUEEN_CA_CERT, QUEEN_SERVER_NAME: ""
        QUEEN_CLIENT_CERT, QUEEN_CLIENT_KEY: ""
    - title: The split command
      readBy: [split]
      text: "These are for [`queen-broker split`](../cells.md#splitting-a-cell)."
      variables:
        QUEEN_SPLIT_FROM, QUEEN_SPLIT_TO: The old cell's primary and its standby, as with `--from` and `--to`.
      defaults:
        QUEEN_SPLIT_FROM, QUEEN_SPLIT_TO: ""

docs/internals/tuning.md:
  title: Tuning variables
  text: |
    The defaults suit most loads. [Architecture](architecture.md) explains the mechanisms, and [Benchmarks](benchmarks.md) shows how to
    measure a change. The [variables for operators](../reference/variables.md) are listed apart.
  sections:
    - title: Admission
      readBy: [broker]
      text: Admission limits the number of concurrent transactions to `DB_POOL_SIZE` less 8, but at least half of it, and at most 128. Rounds, pushes, pops and acks may each hold two thirds of the slots, or 8 if that is more. Transactions, streams, the SQS API, delayed pushes, waits, background work, the configuration of queues and other management may each hold half of what the others leave. Only work that must go on while all slots are taken uses the remaining connections. That is health checks, metrics, the brokers' own leases, the periodic reads of settings and suspensions, and four readers of dedup windows, for which the holders of slots wait. The same rule divides the slots of pops by queue, the management slots by kind of call, and the connections of each pool by the name of the call, and for keys and timers also by tenant. A management write, a key, a timer, a schedule or a push to an uncommitted queue that meets a lock is repeated without its slot and connection, for 30 seconds or the statement timeout. It first waits 20 ms. Then one repetition at a time waits 500 ms, and the others 2 ms. A transaction, a stream cycle or a delayed push is repeated after 250 ms.
      variables:
        QUEEN_ADMISSION_MAX_WAITING: Requests of one class that may wait. Further ones get 429 immediately.
    - title: Rounds
      readBy: [broker]
      text: "A [round](architecture.md#a-round) commits the pending pushes, acks and claims of all queues together. A broker is busy while its recent rounds had 6 pushes or more on average. A push counts once for each of its partitions."
      variables:
        QUEEN_V2_FUSION_MAX_INFLIGHT: Concurrent rounds with pushes, and those without. A round that has taken 50 ms does not count.
      defaults:
        QUEEN_V2_FUSION_MAX_INFLIGHT: "the number of processors"
    - title: Pushes
      readBy: [broker]
      variables:
        QUEEN_CACHE_REFRESH_INTERVAL_MS: Longest time that queue options are cached, from 1000 to 30000. A hint refreshes the cache immediately.
        FILE_BUFFER_EVENTS_PER_FILE: The number of messages after which a new file begins. One also begins after 16 MiB, or an eighth of `FILE_BUFFER_MAX_BYTES`.
    - title: Pops
      readBy: [broker]
      variables:
        QUEEN_HOTLIST_RESEED_MS: How often a hot list is rebuilt from the database. For very large queues the interval grows up to tenfold, so that rebuilding takes a twentieth of the time.
        QUEEN_HOTLIST_WINDOW_BATCH: Number of pending messages that ends a partition's `windowBuffer` early.
        QUEEN_SEGMENT_CACHE_MB: Memory for decoded segments that have been delivered only in part.
        POP_WAIT_INITIAL_INTERVAL_MS: First polling interval of pops that wait on one partition, or on a namespace and task. Pops that wait on a whole queue poll every second.
        POP_WAIT_MAX_INTERVAL_MS: Longest polling interval. The interval grows after three empty polls.
    - title: Acks
      readBy: [broker]
      variables:
        QUEEN_ACK_REGISTRY_MB: Memory for delivered batches, with which the ack of a whole batch is one cursor update.
    - title: Listings and keys
      readBy: [broker]
      variables:
        QUEEN_BROWSE_PREVIEW_BYTES: Payloads in a message listing are cut to this length, at most 1 MiB.
        QUEEN_FETCH_SAFE_FLOOR_MS: How far in the past `safeTime` of `POST /api/v1/partitions/changed` lies if the broker's role cannot see when other sessions' transactions began.
        QUEEN_KV_MAX_TENANTS: Number of tenants whose rates and quotas are kept in memory.
        QUEEN_KV_QUOTA_REFRESH_MS: How often quotas and usage are read, at least 1000.
    - title: Segments and the mesh
      readBy: [broker, sweeper]
      variables:
        QUEEN_V2_ZSTD_LEVEL: Compression level of segments, from 1 to 22. At levels up to 3, data that compresses poorly is stored uncompressed.
        QUEEN_SYNC_HEARTBEAT_MS: Interval between probes of peers.
        QUEEN_SYNC_DEAD_THRESHOLD_MS: How long a peer may be silent before it counts as dead.
    - title: Statistics
      readBy: [broker, maintainer, sweeper]
      variables:
        QUEEN_LOG_RATES_MS: Interval of the `rates` log line, which summarizes activity. Idle intervals are not logged.
        METRICS_FLUSH_MS: How often a process writes its counters to `queen.worker_metrics`, `queen.queue_lag_metrics` and `queen.system_metrics`. Values below 1000 count as 1000.
    - title: Retention
      readBy: [maintainer]
      variables:
        RETENTION_BATCH_SIZE: Rows deleted per transaction, from 1 to 10000. Pushes to its partitions wait for that transaction.
    - title: Timers and keys
      readBy: [sweeper]
      variables:
        QUEEN_SWEEPER_MAX_SLEEP_MS: Longest interval between polls for due timers. A timer whose hint is lost can be this late.
        QUEEN_KV_EXPIRE_EVERY_MS: How often expired keys are deleted.
        QUEEN_SWEEPER_MIN_SLEEP_MS: Pause between cycles while timers are due.
        QUEEN_SWEEPER_IDLE_AFTER_CYCLES: After this many cycles with no keys and no timers, the intervals of key expiry and usage measurement start to double.
        QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS: Limit of that doubling.
        QUEEN_SWEEPER_CLAIM_BATCH: Timers per claim.
        QUEEN_SWEEPER_CYCLE_MAX_ROWS: Timers per cycle.
        QUEEN_SWEEPER_MAX_FIRE_BYTES: Bytes per transaction that fires timers.
        QUEEN_SWEEPER_PARALLELISM: Number of such transactions at once, at most 16. They compete with pushes.
        QUEEN_SWEEPER_BACKOFF_MIN_MS, QUEEN_SWEEPER_BACKOFF_MAX_MS: Range of the growing delay before a timer that failed permanently is retried.
        QUEEN_SWEEPER_TRANSIENT_BACKOFF_MS: Delay after a transient database error.
        QUEEN_KV_EXPIRE_BATCH: Expired keys deleted per call.
    - title: Variables without effect
      readBy: [maintainer]
      text: This is accepted and ignored, with a warning.
      variables:
        RETENTION_PARALLELISM: Retention steps never overlap.
      defaults:
        RETENTION_PARALLELISM: "none"
