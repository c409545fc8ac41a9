# Queen on one host: PostgreSQL, the three services, Prometheus and Grafana.
#
#   docker compose -f deploy/compose.yaml up --build                  # one broker at 6632
#   export QUEEN_SYNC_SECRET=$(openssl rand -hex 32)                  # several brokers need a mesh
#   docker compose -f deploy/compose.yaml --profile scale up --build  # three behind a proxy at 6630
#
# Ports are bound to localhost, and clients need no token. To change that, write a .env file next to
# this one (see env.example). It needs Compose 2.24 or newer.
name: queen

x-service: &service
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  networks: [queen]
  volumes: ["socket:/var/run/postgresql:ro"]
  # Compose itself uses .env only to fill in this file, so any other setting would be ignored.
  env_file: [{path: .env, required: false}]
  # The services wait for PostgreSQL and the schema anyway. This only avoids warnings in the log
  # of the first start.
  depends_on:
    postgres: {condition: service_healthy}

x-database: &database
  PG_HOST: /var/run/postgresql
  PG_USER: queen
  PG_DATABASE: queen
  QUEEN_LOG_JSON: "true"

x-secrets: &secrets
  # Brokers serve calls from the mesh, so it runs only with a secret of your own.
  QUEEN_MESH_PEERS: ${QUEEN_SYNC_SECRET:+queen-hints}
  QUEEN_SYNC_SECRET: ${QUEEN_SYNC_SECRET:-}
  QUEEN_ENCRYPTION_KEY: ${QUEEN_ENCRYPTION_KEY:-}

x-broker: &broker
  <<: *service
  image: queenmq/queen-broker:${QUEEN_VERSION:-0.4.0}
  build: {context: .., dockerfile: deploy/Dockerfile, target: broker}
  # This is the shutdown delay and timeout below, plus a few seconds.
  stop_grace_period: 40s
  env_file: [tokens.env, {path: .env, required: false}]
  networks:
    queen: {aliases: [queen-hints, queen-brokers]}

x-broker-environment: &broker-environment
  <<: [*database, *secrets]
  # The keys are listed, so that one from the shell or from --env-file reaches the brokers too.
  JWT_SECRET: ${JWT_SECRET:-}
  JWT_PUBLIC_KEY: ${JWT_PUBLIC_KEY:-}
  JWT_JWKS_URL: ${JWT_JWKS_URL:-}
  # A web page can make its own name resolve to the published port. With a list, brokers reject that name.
  QUEEN_ALLOWED_HOSTS: broker,broker-2,broker-3,queen-brokers,proxy,${QUEEN_ALLOWED_HOSTS:-}
  DB_POOL_SIZE: "24"
  QUEEN_KV_POOL_SIZE: "6"
  QUEEN_WEBHOOK_ALLOW: ${QUEEN_WEBHOOK_ALLOW:-}
  # The proxy checks readiness every second, so it removes a broker before the broker stops.
  QUEEN_SHUTDOWN_DELAY_MS: "5000"
  QUEEN_SHUTDOWN_TIMEOUT_MS: "25000"

services:
  postgres:
    image: postgres:17
    restart: unless-stopped
    # Only containers that mount the socket reach the server, so it needs no password.
    network_mode: none
    environment:
      POSTGRES_USER: queen
      # The image requires a password, which this method never accepts.
      POSTGRES_PASSWORD: unused
      POSTGRES_HOST_AUTH_METHOD: reject
      POSTGRES_DB: queen
    # Three brokers use 30 each, the maintainer and the sweeper 8 each, and 30 are for people
    # and tools.
    command:
      - postgres
      - -cmax_connections=140
      - -cshared_buffers=512MB
      - -cmax_wal_size=4GB
      - -ccheckpoint_timeout=15min
      - -cwal_compression=on
      - -cautovacuum_max_workers=4
    shm_size: 256mb
    stop_grace_period: 1m
    volumes: ["postgres:/var/lib/postgresql/data", "socket:/var/run/postgresql"]
    healthcheck:
      # Check over TCP, because the temporary server that initializes the data listens only on a
      # socket.
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, queen, -d, queen]
      interval: 2s
      timeout: 5s
      retries: 60

  broker:
    <<: *broker
    environment: {<<: *broker-environment, QUEEN_SERVER_ID: broker-1}
    ports: ["127.0.0.1:${QUEEN_PORT:-6632}:6632"]

  # With peers, these do not start without a secret. Outside a mesh they would stop all ephemeral queues.
  broker-2:
    <<: *broker
    profiles: [scale]
    environment: {<<: *broker-environment, QUEEN_SERVER_ID: broker-2, QUEEN_MESH_PEERS: queen-hints}

  broker-3:
    <<: *broker
    profiles: [scale]
    environment: {<<: *broker-environment, QUEEN_SERVER_ID: broker-3, QUEEN_MESH_PEERS: queen-hints}

  proxy:
    image: haproxy:3.0
    profiles: [scale]
    # HAProxy needs two descriptors for each of its 40,000 connections, plus a few, or it does
    # not start.
    ulimits: {nofile: 81000}
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    networks: [queen]
    depends_on: [broker, broker-2, broker-3]
    ports: ["127.0.0.1:${QUEEN_PROXY_PORT:-6630}:6630"]
    volumes: ["./proxy/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]

  maintainer:
    <<: *service
    image: queenmq/queen-maintainer:${QUEEN_VERSION:-0.4.0}
    build: {context: .., dockerfile: deploy/Dockerfile, target: maintainer}
    stop_grace_period: 30s
    environment: {<<: *database, QUEEN_SERVER_ID: maintainer-1, DB_POOL_SIZE: "6"}

  sweeper:
    <<: *service
    image: queenmq/queen-sweeper:${QUEEN_VERSION:-0.4.0}
    build: {context: .., dockerfile: deploy/Dockerfile, target: sweeper}
    stop_grace_period: 30s
    networks:
      queen: {aliases: [queen-hints]}
    environment: {<<: [*database, *secrets], QUEEN_SERVER_ID: sweeper-1, DB_POOL_SIZE: "8"}

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    networks: [queen]
    command:
      - --config.file=/etc/prometheus/prometheus.yaml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=15d
    # It has no published port, because it checks neither a password nor the host of a request.
    volumes:
      - ./prometheus:/etc/prometheus:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    networks: [queen]
    depends_on: [prometheus]
    environment:
      # Grafana ignores an empty variable, so without a password grafana.ini applies.
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:-}
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: ${GRAFANA_PASSWORD:+false}
      GF_AUTH_DISABLE_LOGIN_FORM: ${GRAFANA_PASSWORD:+false}
      GF_AUTH_ANONYMOUS_ENABLED: ${GRAFANA_PASSWORD:+false}
      GF_SERVER_ROOT_URL: http://localhost:${GRAFANA_PORT:-3000}/
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/queen-overview.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
    ports: ["127.0.0.1:${GRAFANA_PORT:-3000}:3000"]
    volumes:
      - ./grafana:/var/lib/grafana/dashboards:ro
      - ./grafana/grafana.ini:/etc/grafana/grafana.ini:ro
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - grafana:/var/lib/grafana

networks:
  queen: {}

volumes:
  postgres: {}
  socket: {}
  prometheus: {}
  grafana: {}
