{{/* The warnings that NOTES.txt prints, as a JSON list. */}}
{{- define "queen.warnings" -}}
{{- $list := list -}}
{{- if include "queen.trial" . -}}
{{- $loss := ternary "with the release" "with its pod; postgresql.volume.size keeps them" (not (empty .Values.postgresql.volume.size)) -}}
{{- $list = append $list (printf "The trial database (postgresql.trial) is not for production. It has no replica, backup or TLS.\nAll messages are deleted %s." $loss) -}}
{{- end -}}
{{- with .Values.database -}}
{{- $url := .url | default "" -}}
{{- if or .url .password -}}
{{- $list = append $list "The database password is in the values, so Helm stores it in the release.\nMove it to a secret and set database.existingSecret." -}}
{{- end -}}
{{- if or (regexMatch "(pooler|pgbouncer|pgcat)" (print $url .host)) (regexMatch ":6432([/?]|$)" $url) (eq (int .port) 6432) -}}
{{- $list = append $list "The database seems to be behind a pooler. It must use session mode. Transaction pooling\nbreaks the locks of the schema and of retention, and prepared statements." -}}
{{- end -}}
{{- if and .host (ne (include "queen.database.tls" $) "false") (eq (toString .tls.verify) "false") (not .tls.caSecret.name) -}}
{{- $list = append $list "PostgreSQL's certificate is not verified. Set database.tls.caSecret to its authority." -}}
{{- end -}}
{{- end -}}
{{- if and .Values.schema.job.database.existingSecret (not .Values.schema.runtimeRole) -}}
{{- $list = append $list "The schema job has its own credentials, but no runtime role is set\n(schema.runtimeRole): the services may lack the privileges that they need." -}}
{{- end -}}
{{- if not .Values.maintainer.enabled -}}
{{- $list = append $list "There is no maintainer (maintainer.enabled): nothing is ever deleted." -}}
{{- end -}}
{{- if not .Values.sweeper.enabled -}}
{{- $list = append $list "There is no sweeper (sweeper.enabled): timers wait, and expired keys stay." -}}
{{- end -}}
{{- $list = concat $list (include "queen.warnings.broker" . | fromJsonArray) -}}
{{- range $name := include "queen.services" . | fromJsonArray -}}
{{- $ctx := dict "root" $ "name" $name "set" (include "queen.settings" (dict "root" $ "name" $name) | fromJson) -}}
{{- $pods := include "queen.minReplicas" $ctx | int -}}
{{- $kept := include "queen.text" ($ctx.set.pdb.minAvailable | default 0) -}}
{{- if hasSuffix "%" $kept }}{{ $kept = div (add (mul (trimSuffix "%" $kept) $pods) 99) 100 }}{{ end -}}
{{- if not $pods -}}
{{- $list = append $list (printf "No %s runs (%s.replicas is 0)." $name $name) -}}
{{- else if and $ctx.set.pdb.enabled (ge (int $kept) $pods) -}}
{{- $list = append $list (printf "%s.pdb.minAvailable allows no eviction with %d pods, so their nodes cannot be drained." $name $pods) -}}
{{- end -}}
{{- end -}}
{{- if and (not .Values.broker.replicas) (eq .Values.schema.mode "boot") -}}
{{- $list = append $list "No broker applies the schema (schema.mode is boot). Maintainers and sweepers are unready\nunless it is already up to date." -}}
{{- end -}}
{{- $job := dict "root" . "set" (include "queen.schema.settings" . | fromJson) -}}
{{- if and (eq .Values.schema.mode "job") $job.set.extraContainers (not (include "queen.nativeSidecars" $job)) -}}
{{- $list = append $list "The schema job runs without defaults.extraContainers, because native sidecars need\nKubernetes 1.29." -}}
{{- end -}}
{{- with (include "queen.global" . | fromJson).ignored -}}
{{- $list = append $list (printf "These globals are ignored, because their form differs from that of the same setting in\ndefaults: %s." (join ", " .)) -}}
{{- end -}}
{{- range include "queen.publishesInternal" . | fromJsonArray -}}
{{- $list = append $list (printf "%s publishes /internal/, which is not for clients. Leave it out to\npublish all other paths." .) -}}
{{- end -}}
{{- if and .Values.ingress.enabled (not .Values.ingress.tls) -}}
{{- $list = append $list "The Ingress has no TLS (ingress.tls)." -}}
{{- end -}}
{{- if and (include "queen.preflight.wanted" .) (include "queen.preflight.blocked" .) -}}
{{- $list = append $list "This upgrade ran without broker preflight, because a job can run extraContainers only as\nnative sidecars." -}}
{{- end -}}
{{- toJson (concat $list (include "queen.warnings.security" . | fromJsonArray)) -}}
{{- end -}}

{{/* The warnings about the spool and ephemeral queues, as a JSON list. */}}
{{- define "queen.warnings.broker" -}}
{{- $list := list -}}
{{- $broker := dict "root" . "name" "broker" "set" (include "queen.settings" (dict "root" . "name" "broker") | fromJson) -}}
{{- if .Values.spool.enabled -}}
{{- if eq .Values.spool.volume.whenScaled "Delete" -}}
{{- $list = append $list "spool.volume.whenScaled is Delete. Scaling down during a database outage or push\nmaintenance deletes the buffered messages of the removed brokers." -}}
{{- else if and $broker.set.autoscaling.enabled (ne $broker.set.autoscaling.behavior.scaleDown.selectPolicy "Disabled") -}}
{{- $list = append $list "The autoscaler may remove brokers that have a spool (scaleDown.selectPolicy). What a removed\nbroker could not drain stays on its volume until that broker returns." -}}
{{- end -}}
{{- end -}}
{{- $total := int64 (include "queen.memory" $broker | fromJson).total -}}
{{- with include "queen.memoryLimit" $broker -}}
{{- if gt (mul $total 1048576) (int64 .) -}}
{{- $list = append $list (printf "The brokers' memory limit leaves no room for the spool. Set\nbroker.resources.limits.memory to at least %dMi." $total) -}}
{{- end -}}
{{- end -}}
{{- if not $broker.set.memory.ephemeralMiB -}}
{{- $list = append $list "Ephemeral queues have no memory (broker.memory.ephemeralMiB), so they reject all messages." -}}
{{- else if and (not .Values.hints.enabled) (gt (include "queen.maxReplicas" $broker | int) 1) -}}
{{- $list = append $list "Without hints (hints.enabled), each broker has its own ephemeral queues." -}}
{{- end -}}
{{- toJson $list -}}
{{- end -}}

{{/* The warnings about authentication and TLS, as a JSON list. */}}
{{- define "queen.warnings.security" -}}
{{- $list := list -}}
{{- $jwt := include "queen.auth.variables" . | fromJson -}}
{{- $clientCA := include "queen.tls.clientCA" . -}}
{{- $proxies := include "queen.proxies" . | fromJsonArray -}}
{{- $direct := include "queen.publishedService" . | fromJsonArray -}}
{{- if include "queen.tokens" . -}}
{{- if and $direct (not (include "queen.tls" .)) -}}
{{- $list = append $list (printf "Tokens reach %s without TLS, unless a load balancer adds it.\nSet tls.existingSecret." (first $direct)) -}}
{{- end -}}
{{- if and (or (include "queen.cell" .) .Values.gateway.tenants) (include "queen.auth" . | fromJson).generated -}}
{{- $list = append $list "This cell has generated its own secret for tokens. A tenant's tokens work after a move only if\nall cells use one secret, so name the first cell's in auth.existingSecret of the others." -}}
{{- end -}}
{{- if and $jwt.JWT_JWKS_URL (hasPrefix "HS" (toString ($jwt.JWT_ALGORITHM).value)) -}}
{{- $list = append $list "auth.jwks.url has no effect with an HS algorithm. Set auth.algorithm=auto." -}}
{{- end -}}
{{- if and .Values.tests.enabled (not $jwt.JWT_SECRET) (not .Values.tests.tokenSecret.name) -}}
{{- $list = append $list "helm test will fail with 401, because it has no token and cannot sign one. Put an admin token\nfrom your identity provider into a secret and set tests.tokenSecret.name." -}}
{{- end -}}
{{- else -}}
{{- with concat $proxies $direct -}}
{{- $list = append $list (printf "Authentication is off. Anyone who can reach %s\ncan read every message and delete every queue. Set auth.enabled=true." (join " or " .)) -}}
{{- end -}}
{{- if and (include "queen.sqs.port" .) .Values.sqs.keysSecret.name (not $clientCA) -}}
{{- $list = append $list "The SQS keys protect only the SQS port. The native API serves the same queues without\nauthentication. Set auth.enabled=true." -}}
{{- end -}}
{{- if and (include "queen.webhooks.allow" .) (not $clientCA) -}}
{{- $list = append $list "Webhooks are on and authentication is off. Anyone who can reach the brokers can have them\nsend requests to the addresses in webhooks.allow. Set auth.enabled=true." -}}
{{- end -}}
{{- end -}}
{{- if $clientCA -}}
{{- if and .Values.tests.enabled (not .Values.tests.clientCertSecret) -}}
{{- $list = append $list "helm test will fail, because the brokers require a client certificate and it has none.\nSet tests.clientCertSecret." -}}
{{- end -}}
{{- with $proxies -}}
{{- $list = append $list (printf "The brokers require a client certificate (tls.clientCASecret). Configure one for\n%s." (join " and " .)) -}}
{{- end -}}
{{- end -}}
{{- if and (include "queen.tls" .) .Values.ingress.enabled (eq .Values.ingress.controller "none") -}}
{{- $list = append $list "The brokers serve HTTPS. Tell your Ingress controller so, in ingress.annotations or\nservice.annotations." -}}
{{- end -}}
{{- toJson $list -}}
{{- end -}}
