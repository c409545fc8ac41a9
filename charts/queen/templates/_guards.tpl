{{/* These checks fail the rendering if settings cannot work, and say what to change. */}}
{{- define "queen.guards" -}}
{{- include "queen.guard.enabled" . -}}
{{- include "queen.guard.names" . -}}
{{- include "queen.guard.ports" . -}}
{{- include "queen.guard.upgrade" . -}}
{{- include (ternary "queen.guard.database" "queen.guard.trial" (empty (include "queen.trial" .))) . -}}
{{- include "queen.guard.schema" . -}}
{{- include "queen.guard.spool" . -}}
{{- include "queen.guard.auth" . -}}
{{- include "queen.guard.tls" . -}}
{{- include "queen.guard.encryption" . -}}
{{- include "queen.guard.webhooks" . -}}
{{- include "queen.guard.sqs" . -}}
{{- include "queen.guard.gateway" . -}}
{{- include "queen.guard.service" . -}}
{{- include "queen.guard.ingress" . -}}
{{- include "queen.guard.network" . -}}
{{- include "queen.guard.secretKeys" . -}}
{{- range $name := include "queen.services" . | fromJsonArray -}}
{{- $ctx := dict "root" $ "name" $name "set" (include "queen.settings" (dict "root" $ "name" $name) | fromJson) -}}
{{- include "queen.guard.replicas" $ctx -}}
{{- include "queen.guard.budget" $ctx -}}
{{- include "queen.guard.strategy" $ctx -}}
{{- include "queen.guard.grace" $ctx -}}
{{- include "queen.guard.requests" $ctx -}}
{{- include "queen.guard.variables" $ctx -}}
{{- if eq $name "broker" -}}
{{- include "queen.guard.memory" $ctx -}}
{{- include "queen.guard.polls" $ctx -}}
{{- end -}}
{{- end -}}
{{- include "queen.guard.connections" . -}}
{{- end -}}

{{/* Helm does not render a dependency whose condition is false, so here nothing has read the value. */}}
{{- define "queen.guard.enabled" -}}
{{- if eq (toString .Values.enabled) "false" -}}
{{- fail (printf "\n\nenabled is false, which only a parent chart can act on. Add `condition: %s.enabled` to the dependency in the parent's Chart.yaml, or leave the value out.\n" .Chart.Name) -}}
{{- end -}}
{{- end -}}

{{/*
All names derive from this one, and Service names are the strictest: they must start with a
letter and have no dots. Helm and values.schema.json already require lowercase.
*/}}
{{- define "queen.guard.names" -}}
{{- $name := include "queen.fullname" . -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" (lower $name)) -}}
{{- fail (printf "\n\nObjects would be named after %q, but Service names allow only lowercase letters, digits and dashes, and must start with a letter. Set fullnameOverride, such as --set fullnameOverride=queen, or choose another name for the release.\n" $name) -}}
{{- end -}}
{{- end -}}

{{- define "queen.guard.ports" -}}
{{- $port := int .Values.hints.port -}}
{{- range $what, $taken := dict "brokers serve clients" 6632 "brokers serve operations" 6640 "sweepers serve operations" 6642 -}}
{{- if and $.Values.hints.enabled (eq $port $taken) -}}
{{- fail (printf "\n\nhints.port is %d, where %s: pods could not start. Set another one, such as hints.port=6633.\n" $port $what) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "queen.guard.database" -}}
{{- with .Values.database -}}
{{- if not (or .existingSecret .url .host) -}}
{{- fail "\n\nNo database is configured. Queen keeps everything in PostgreSQL 15 or newer.\n\n- Create a secret with its URL and name it, as CloudNativePG does with <cluster>-app:\n    kubectl create secret generic queen-database --from-literal=uri='postgres://user:password@host:5432/queen'\n    --set database.existingSecret=queen-database\n- Only for a trial: --set postgresql.trial=true, which adds a small PostgreSQL to the release, or\n    --set database.url='postgres://user:password@host:5432/queen'\n" -}}
{{- end -}}
{{- if and .existingSecret (or .url .password) -}}
{{- fail "\n\ndatabase.existingSecret and database.url or database.password are both set, but only one may provide the password. Remove the value and keep the secret, which is safer.\n" -}}
{{- end -}}
{{- if and .url (or .host .name .user .password .port) -}}
{{- fail "\n\ndatabase.url is set together with database.host, port, name, user or password. The URL includes these parts, so remove either the URL or the parts.\n" -}}
{{- end -}}
{{- if and .url (not (regexMatch "^postgres(ql)?://" .url)) -}}
{{- fail "\n\ndatabase.url is not a PostgreSQL URL. A valid one begins with postgres://.\n" -}}
{{- end -}}
{{- if and .tls.enabled (not (include "queen.database.parts" $)) -}}
{{- fail "\n\ndatabase.tls.enabled applies only to a connection given in parts, but this one is a URL. Add sslmode=verify-full to the URL, or set database.tls.caSecret.name, which also enables verification.\n" -}}
{{- end -}}
{{- if and (or .tls.caSecret.name .tls.clientCertSecret $.Values.schema.job.database.clientCertSecret) (eq (include "queen.database.tls" $) "false") -}}
{{- fail "\n\nThe database has a caSecret or a clientCertSecret, but database.tls.enabled is false: set database.tls.enabled=true, or remove the secret to connect in the clear.\n" -}}
{{- end -}}
{{- if and .host (not .existingSecret) (not (and .name .user .password)) -}}
{{- fail "\n\ndatabase.host is set without database.existingSecret. Name a secret that has the password (key database.secretKeys.password), or, only for a trial, set database.name, database.user and database.password.\n" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "queen.guard.schema" -}}
{{- if and (eq .Values.schema.mode "job") (not (or .Values.schema.job.database.existingSecret .Values.database.existingSecret)) -}}
{{- fail "\n\nschema.mode is job, and neither schema.job.database.existingSecret nor database.existingSecret is set. The job runs before the chart creates its secrets, so it needs an existing one. Name one, or set schema.mode=boot.\n" -}}
{{- end -}}
{{- if and .Values.schema.job.database.existingSecret (ne .Values.schema.mode "job") -}}
{{- fail (printf "\n\nschema.job.database.existingSecret is set with schema.mode=%s, which has no job that would use it. Set schema.mode=job, or leave the secret out.\n" .Values.schema.mode) -}}
{{- end -}}
{{- if and (eq .Values.schema.mode "job") .Values.schema.job.extraContainers
  (not (include "queen.nativeSidecars" (dict "root" . "set" (include "queen.schema.settings" . | fromJson)))) -}}
{{- fail (printf "\n\nschema.job.extraContainers needs native sidecars, or the job would never finish. They need Kubernetes 1.29, and this is %s. On 1.28 with the feature gate SidecarContainers, set defaults.nativeSidecars=true.\n" .Capabilities.KubeVersion.Version) -}}
{{- end -}}
{{- if and .Values.schema.runtimeRole (eq .Values.schema.mode "none") -}}
{{- fail "\n\nschema.runtimeRole is set with schema.mode=none, so the chart cannot grant it any privileges. Set schema.mode=job, or pass QUEEN_RUNTIME_ROLE to the `broker migrate` that you run.\n" -}}
{{- end -}}
{{- end -}}

{{- define "queen.guard.spool" -}}
{{- if and .Values.spool.enabled (not .Values.spool.volume.size) -}}
{{- fail "\n\nspool.enabled is set without a volume. Spooled messages must outlive their pod, so set spool.volume.size, such as 5Gi (and spool.volume.storageClassName, if not that of the cluster), or spool.enabled=false.\n" -}}
{{- end -}}
{{- end -}}

{{- define "queen.guard.encryption" -}}
{{- with .Values.encryption -}}
{{- if and .oldKeysSecretKey (not .existingSecret) -}}
{{- fail "\n\nencryption.oldKeysSecretKey is set without a secret to read it from. Set encryption.existingSecret.\n" -}}
{{- end -}}
{{- if and .existingSecret (not (or .secretKey .oldKeysSecretKey)) -}}
{{- fail "\n\nencryption.existingSecret is set, but none of its keys is named. Set encryption.secretKey, or encryption.oldKeysSecretKey to decrypt only.\n" -}}
{{- end -}}
{{- if and ($.Values.broker.queueDefaults).encryptionEnabled (not (or (and .existingSecret .secretKey) (include "queen.broker.envFrom" $))) -}}
{{- fail "\n\nbroker.queueDefaults has encryptionEnabled, but brokers have no key: set encryption.existingSecret and encryption.secretKey, or remove the option to store payloads in the clear.\n" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The key of a secret that is not named would be ignored, and with it the protection that was meant. */}}
{{- define "queen.guard.secretKeys" -}}
{{- $blocks := dict "encryption" (dict "name" .Values.encryption.existingSecret "key" .Values.encryption.secretKey)
  "database.tls.caSecret" .Values.database.tls.caSecret "tls.clientCASecret" .Values.tls.clientCASecret "auth.jwks.caSecret" .Values.auth.jwks.caSecret
  "sqs.keysSecret" .Values.sqs.keysSecret "webhooks.proxySecret" .Values.webhooks.proxySecret -}}
{{- $defaults := dict "encryption" "encryption-key" "sqs.keysSecret" "keys.json" "webhooks.proxySecret" "url" -}}
{{- range $path, $block := $blocks -}}
{{- if and ($block).key (not $block.name) (ne $block.key (get $defaults $path | default "ca.crt")) -}}
{{- $fields := ternary (list "secretKey" "existingSecret") (list "key" "name") (eq $path "encryption") -}}
{{- fail (printf "\n\n%[1]s.%[2]s is set without a secret to read it from: set %[1]s.%[3]s, or remove the key to do without.\n" $path (first $fields) (last $fields)) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "queen.guard.gateway" -}}
{{- if and .Values.gateway.enabled (not .Values.gateway.parentRefs) -}}
{{- fail "\n\ngateway.enabled is set without gateway.parentRefs: the route would belong to no gateway. Set it, such as --set 'gateway.parentRefs[0].name=my-gateway'.\n" -}}
{{- end -}}
{{- range .Values.gateway.matches -}}
{{- range .headers -}}
{{- if and $.Values.gateway.tenants (eq (lower (toString .name)) "x-queen-tenant") -}}
{{- fail "\n\ngateway.tenants and gateway.matches both match the header x-queen-tenant. Remove it from gateway.matches.\n" -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Settings that Kubernetes would reject partway through an installation, or accept without effect. */}}
{{- define "queen.guard.service" -}}
{{- $type := .Values.service.type -}}
{{- range $field, $types := dict "nodePort" (list "NodePort" "LoadBalancer") "externalTrafficPolicy" (list "NodePort" "LoadBalancer")
  "loadBalancerClass" (list "LoadBalancer") "loadBalancerSourceRanges" (list "LoadBalancer") -}}
{{- if and (get $.Values.service $field) (not (has $type $types)) -}}
{{- fail (printf "\n\nservice.%s is set with service.type=%s, which Kubernetes rejects. Set service.type=%s, or leave service.%s out.\n" $field $type (join " or " $types) $field) -}}
{{- end -}}
{{- end -}}
{{- if and .Values.ingress.enabled (not .Values.ingress.hosts) -}}
{{- fail "\n\ningress.enabled is set without ingress.hosts, so it would route nothing. Set it, such as --set 'ingress.hosts[0].host=queen.example.com'.\n" -}}
{{- end -}}
{{- end -}}

{{/*
A host that ingress.tls leaves out is probably misspelt. An entry without hosts applies to all of them.
Without any entry, TLS often ends at a load balancer, which the chart cannot see.
*/}}
{{- define "queen.guard.ingress" -}}
{{- if and .Values.ingress.enabled .Values.ingress.tls (include "queen.tokens" .) (not .Values.ingress.allowHTTP) -}}
{{- range $rule := .Values.ingress.hosts -}}
{{- $host := $rule.host | default "" -}}
{{- $covered := false -}}
{{- range $.Values.ingress.tls -}}
{{- if or (not .hosts) (not $host) (has $host .hosts) (has (regexReplaceAll "^[^.]+" $host "*") .hosts) }}{{ $covered = true }}{{ end -}}
{{- end -}}
{{- if not $covered -}}
{{- fail (printf "\n\nTokens would reach the Ingress at %s in the clear: list that host with its certificate in ingress.tls, or set ingress.allowHTTP=true, as when a load balancer adds TLS.\n" ($host | default "any host")) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "queen.guard.replicas" -}}
{{- if dig "autoscaling" "enabled" false .set -}}
{{- $min := include "queen.minReplicas" . | int -}}
{{- $max := include "queen.maxReplicas" . | int -}}
{{- if gt $min $max -}}
{{- fail (printf "\n\n%s: the minimum number of pods is %d (%s.replicas, or %s.autoscaling.minReplicas), and %s.autoscaling.maxReplicas is %d. Raise the latter, or set %s.autoscaling.enabled=false.\n" .name $min .name .name .name $max .name) -}}
{{- end -}}
{{- $scaling := .set.autoscaling -}}
{{- if not (or $scaling.targetCPUPercent $scaling.targetMemoryPercent $scaling.targetParkedPops $scaling.targetLagMessages $scaling.metrics) -}}
{{- fail (printf "\n\n%s.autoscaling is enabled without a metric. Set %s.autoscaling.targetCPUPercent, targetMemoryPercent or metrics, or %s.autoscaling.enabled=false.\n" .name .name .name) -}}
{{- end -}}
{{- if and $scaling.targetCPUPercent (not (dig "resources" "requests" "cpu" "" .set)) -}}
{{- fail (printf "\n\n%s.autoscaling.targetCPUPercent is relative to the CPU request, which is not set. Set %s.resources.requests.cpu.\n" .name .name) -}}
{{- end -}}
{{- if and $scaling.targetMemoryPercent (not (dig "resources" "requests" "memory" "" .set)) -}}
{{- fail (printf "\n\n%s.autoscaling.targetMemoryPercent is relative to the memory request, which is not set. Set %s.resources.requests.memory.\n" .name .name) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* A maxUnavailable of 1 is the default, which minAvailable replaces. */}}
{{- define "queen.guard.budget" -}}
{{- if and (not (kindIs "invalid" .set.pdb.minAvailable)) (ne (include "queen.text" (.set.pdb.maxUnavailable | default 1)) "1") -}}
{{- fail (printf "\n\n%s.pdb.minAvailable and %s.pdb.maxUnavailable are both set, but a disruption budget takes only one. Remove one of them.\n" .name .name) -}}
{{- end -}}
{{- end -}}

{{- define "queen.guard.strategy" -}}
{{- $rolling := .set.strategy.rollingUpdate | default dict -}}
{{- if and (eq .set.strategy.type "RollingUpdate") (eq (include "queen.kind" .) "Deployment")
  (has (get $rolling "maxSurge" | toString) (list "0" "0%")) (has (get $rolling "maxUnavailable" | toString) (list "0" "0%")) -}}
{{- fail (printf "\n\n%s.strategy.rollingUpdate: maxSurge and maxUnavailable are both 0, so that no pod could ever be replaced. Set %s.strategy.rollingUpdate.maxSurge or maxUnavailable to 1.\n" .name .name) -}}
{{- end -}}
{{- end -}}

{{- define "queen.guard.grace" -}}
{{- $grace := include "queen.gracePeriod" . | int -}}
{{- $drain := include "queen.drain" . | int -}}
{{- if lt $grace $drain -}}
{{- $delay := dig "shutdown" "delaySeconds" 0 .set | int -}}
{{- $sleep := include "queen.preStopSleep" . -}}
{{- $sleep = ternary "" (printf "lifecycle.preStop.sleep.seconds %s + " $sleep) (eq $sleep "0") -}}
{{- fail (printf "\n\n%s: terminationGracePeriodSeconds is %d, and the drain may take %sshutdown.delaySeconds %d + shutdown.timeoutSeconds %d = %d: pods would be killed while serving requests. Set %s.terminationGracePeriodSeconds to at least %d, or leave it out, or shorten the drain.\n"
  .name $grace $sleep $delay (int .set.shutdown.timeoutSeconds) $drain .name $drain) -}}
{{- end -}}
{{- end -}}

{{/* Kubernetes would accept the Deployment but reject its pods. */}}
{{- define "queen.guard.requests" -}}
{{- $limit := include "queen.memoryLimit" . -}}
{{- $request := dig "resources" "requests" "memory" "" .set -}}
{{- if and $limit $request -}}
{{- $bytes := include "queen.bytes" (dict "quantity" $request "what" (printf "%s.resources.requests.memory" .name)) -}}
{{- if gt (int64 $bytes) (int64 $limit) -}}
{{- fail (printf "\n\n%s.resources: requests.memory is %v and limits.memory %v, but the request must not exceed the limit. Raise %s.resources.limits.memory or lower the request.\n" .name $request .set.resources.limits.memory .name) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* For each variable that the chart sets per service, the value to use instead. */}}
{{- define "queen.variables.service" -}}
DB_POOL_SIZE: poolSize
QUEEN_KV_POOL_SIZE: keyValuePoolSize
QUEEN_DEDUP_CACHE_MB: memory.dedupCacheMiB
QUEEN_SWEEPER_DEDUP_CACHE_MB: dedupCacheMiB
QUEEN_TRACE_RETENTION_DAYS: traceRetentionDays
QUEEN_ACK_REGISTRY_MB: memory.ackRegistryMiB
QUEEN_SEGMENT_CACHE_MB: memory.segmentCacheMiB
QUEEN_MAX_INFLIGHT_BYTES: memory.requestBodiesMiB
QUEEN_MAX_BODY_BYTES: maxBodyMiB
QUEEN_QUEUE_DEFAULTS: queueDefaults
QUEEN_DASHBOARD: dashboard
QUEEN_FORWARDING: forwarding
QUEEN_PROPAGATE_TRACE: propagateTrace
QUEEN_MAX_PARKED_POPS: longPoll.maxParked
DEFAULT_TIMEOUT: longPoll.defaultSeconds
QUEEN_SHUTDOWN_DELAY_MS: shutdown.delaySeconds
QUEEN_SHUTDOWN_TIMEOUT_MS: shutdown.timeoutSeconds
QUEEN_BOOT_DB_WAIT_MS: databaseWaitSeconds
GOMEMLIMIT: goMemoryPercent
{{- end -}}

{{/*
The same for installation-wide variables. They are rejected even if the chart does not set them,
because they would bypass its checks.
*/}}
{{- define "queen.variables.chart" -}}
PG_URL: database.url or database.existingSecret
PG_URL_FILE: database.url or database.existingSecret
PG_HOST: database.host
PG_PORT: database.port
PG_DATABASE: database.name
PG_DB: database.name
PG_USER: database.user
PG_PASSWORD: database.existingSecret
PG_USE_SSL: database.tls.enabled
PG_SSL_REJECT_UNAUTHORIZED: database.tls.verify
QUEEN_APPLY_SCHEMA: schema.mode
QUEEN_RUNTIME_ROLE: schema.runtimeRole
QUEEN_SYNC_ENABLED: hints.enabled
QUEEN_MESH_PEERS: hints.enabled
QUEEN_MESH_PORT: hints.port
QUEEN_SYNC_SECRET: hints.existingSecret
JWT_ENABLED: auth.enabled
JWT_SECRET: auth.existingSecret
JWT_PUBLIC_KEY: auth.publicKey or auth.existingSecret
JWT_JWKS_URL: auth.jwks.url
QUEEN_TENANCY_HEADER: tenancy.header
QUEEN_KV_TRUSTED_PROXY: tenancy.trustedProxy
QUEEN_ENCRYPTION_KEY: encryption.existingSecret
QUEEN_WEBHOOK_ALLOW: webhooks.allow
QUEEN_WEBHOOK_MAX_PER_TENANT: webhooks.maxPerTenant
QUEEN_WEBHOOK_PROXY: webhooks.proxy
QUEEN_WEBHOOK_SHOW_RESPONSES: webhooks.showResponses
QUEEN_SQS_PORT: sqs.enabled and sqs.port
QUEEN_SQS_URL: sqs.url
QUEEN_SQS_REGION: sqs.region
QUEEN_SQS_LONG_DELAYS: sqs.longDelays
QUEEN_SQS_KEYS_FILE: sqs.keysSecret
FILE_BUFFER_DIR: spool.enabled
LOG_LEVEL: logging.level
QUEEN_LOG_JSON: logging.json
{{- end -}}

{{/* The variables of a service that config and extraEnv may not set, as JSON. */}}
{{- define "queen.variables.taken" -}}
{{- $bare := deepCopy .set -}}
{{- $_ := set $bare "config" dict -}}
{{- $_ := set $bare "extraEnv" list -}}
{{- $taken := keys (include "queen.variables.chart" . | fromYaml) -}}
{{- range include "queen.env" (dict "root" .root "name" .name "set" $bare) | fromYamlArray -}}
{{- $taken = append $taken .name -}}
{{- end -}}
{{- toJson $taken -}}
{{- end -}}

{{- define "queen.guard.variables" -}}
{{- $instead := include "queen.variables.chart" . | fromYaml -}}
{{- range $name, $value := include "queen.variables.service" . | fromYaml -}}
{{- $_ := set $instead $name (printf "%s.%s" $.name $value) -}}
{{- end -}}
{{- $taken := include "queen.variables.taken" . | fromJsonArray -}}
{{- $given := keys (.set.config | default dict) -}}
{{- range .set.extraEnv -}}
{{- if has .name $given -}}
{{- fail (printf "\n\n%s: config and extraEnv, or two entries of extraEnv, both set %s. Remove one of them.\n" $.name .name) -}}
{{- end -}}
{{- $given = append $given .name -}}
{{- end -}}
{{- range $given -}}
{{- if has . $taken -}}
{{- fail (printf "\n\n%s.config or extraEnv sets %s, which the chart sets itself and uses in its checks. Use %s.\n" $.name . (get $instead . | default "its dedicated value in values.yaml")) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "queen.guard.memory" -}}
{{- $memory := include "queen.memory" . | fromJson -}}
{{- with include "queen.memoryLimit" . -}}
{{- $limit := div (int64 .) 1048576 -}}
{{- /* The spool's share is only a warning, because values that left no room for it must still render. */ -}}
{{- if gt (sub $memory.total $memory.spool) $limit -}}
{{- fail (printf "\n\nbroker: its caches and budgets add up to more than its limit of %d MiB: %s. Set broker.resources.limits.memory to at least %dMi, or lower or remove the sizes that you set, such as broker.memory.dedupCacheMiB, broker.memory.requestBodiesMiB or broker.maxBodyMiB. Sizes that are not set follow the limit down to 256Mi.\n" $limit $memory.text (int64 $memory.total)) -}}
{{- end -}}
{{- end -}}
{{- if gt (int .set.maxBodyMiB) (int .set.memory.requestBodiesMiB) -}}
{{- fail (printf "\n\nbroker: the largest body (broker.maxBodyMiB %d) does not fit into broker.memory.requestBodiesMiB %d. Raise the latter or lower the former.\n" (int .set.maxBodyMiB) (int .set.memory.requestBodiesMiB)) -}}
{{- end -}}
{{- end -}}

{{- define "queen.guard.polls" -}}
{{- $longest := int .set.longPoll.maxSeconds -}}
{{- if lt $longest (int .set.longPoll.defaultSeconds) -}}
{{- fail (printf "\n\nbroker.longPoll.maxSeconds %d is shorter than broker.longPoll.defaultSeconds %d, which is the wait of a pop without a timeout. Raise the former or lower the latter.\n" $longest (int .set.longPoll.defaultSeconds)) -}}
{{- end -}}
{{- range $edge := list "ingress" "gateway" -}}
{{- $values := get $.root.Values $edge -}}
{{- if and $values.enabled (le (int $values.timeoutSeconds) $longest) -}}
{{- fail (printf "\n\n%s.timeoutSeconds is %d, and clients may wait for broker.longPoll.maxSeconds = %d: long polls would time out. Set %s.timeoutSeconds to more than %d, or lower broker.longPoll.maxSeconds to the longest timeout that your clients use.\n"
  $edge (int $values.timeoutSeconds) $longest $edge $longest) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "queen.guard.connections" -}}
{{- $sum := include "queen.connections" . | fromJson -}}
{{- if gt (int $sum.total) (int $sum.usable) -}}
{{- fail (printf "\n\nThe services may open more connections than PostgreSQL allows.\n\n  %s\n  %-11s %d\n  %-11s %d (database.maxConnections %d minus a 10%% reserve of %d)\n\n- If the server allows more, set database.maxConnections=<max_connections of the server>.\n- Or lower broker.autoscaling.maxReplicas, the replicas, or the poolSize of a service (broker.poolSize, broker.keyValuePoolSize, maintainer.poolSize, sweeper.poolSize).\n"
  (join "\n  " $sum.rows) "total" (int $sum.total) "available" (int $sum.usable) (int $sum.max) (int $sum.reserve)) -}}
{{- end -}}
{{- end -}}
