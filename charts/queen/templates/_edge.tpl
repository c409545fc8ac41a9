{{/* Whether a client stays with one broker. A spool needs that, because other brokers can overtake it. */}}
{{- define "queen.affinity" -}}
{{- $enabled := .Values.service.sessionAffinity.enabled -}}
{{- if ternary .Values.spool.enabled $enabled (kindIs "invalid" $enabled) }}true{{ end -}}
{{- end -}}

{{/*
Ingress controllers time requests out after a minute by default, and some reject large bodies.
Each has its own annotations for these limits, for TLS to the brokers, and for the affinity that a
spool needs, because they do not go through the Service.
*/}}
{{- define "queen.ingress.annotations" -}}
{{- $seconds := int .Values.ingress.timeoutSeconds -}}
{{- $body := int (include "queen.settings" (dict "root" . "name" "broker") | fromJson).maxBodyMiB -}}
{{- $tls := include "queen.tls" . -}}
{{- $sticky := and .Values.spool.enabled (include "queen.affinity" .) -}}
{{- if eq .Values.ingress.controller "nginx" -}}
nginx.ingress.kubernetes.io/proxy-read-timeout: {{ $seconds | quote }}
nginx.ingress.kubernetes.io/proxy-send-timeout: {{ $seconds | quote }}
nginx.ingress.kubernetes.io/proxy-body-size: "{{ $body }}m"
nginx.ingress.kubernetes.io/proxy-buffering: "off"
{{- if $sticky }}
nginx.ingress.kubernetes.io/upstream-hash-by: $binary_remote_addr
{{- end }}
{{- if $tls }}
nginx.ingress.kubernetes.io/backend-protocol: HTTPS
{{- end -}}
{{- else if eq .Values.ingress.controller "haproxy" -}}
haproxy.org/timeout-server: "{{ $seconds }}s"
{{- if $sticky }}
haproxy.org/load-balance: source
{{- end }}
{{- if $tls }}
haproxy.org/server-ssl: "true"
{{- end -}}
{{- else if eq .Values.ingress.controller "haproxy-ingress" -}}
haproxy-ingress.github.io/timeout-server: "{{ $seconds }}s"
haproxy-ingress.github.io/proxy-body-size: "{{ $body }}m"
{{- if $sticky }}
haproxy-ingress.github.io/balance-algorithm: source
{{- end }}
{{- if $tls }}
haproxy-ingress.github.io/backend-protocol: h1-ssl
{{- end -}}
{{- else if eq .Values.ingress.controller "alb" -}}
alb.ingress.kubernetes.io/load-balancer-attributes: idle_timeout.timeout_seconds={{ $seconds }}
{{- if $tls }}
alb.ingress.kubernetes.io/backend-protocol: HTTPS
alb.ingress.kubernetes.io/healthcheck-protocol: HTTPS
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
The paths that an Ingress or a route publishes by default: all but /internal/. An Ingress cannot
exclude a path, so they are listed. The last three are for the dashboard. Some versions of
ingress-nginx reject a dot in an Exact or Prefix path. Metrics name the queues and need no token, so
an installation with authentication does not publish them.
*/}}
{{- define "queen.publicPaths" -}}
- {path: /api, pathType: Prefix}
- {path: /streams, pathType: Prefix}
- {path: /auth, pathType: Prefix}
- {path: /health, pathType: Exact}
- {path: /status, pathType: Exact}
{{- if not .Values.auth.enabled }}
- {path: /metrics, pathType: Prefix}
{{- end }}
- {path: /openapi.yaml, pathType: ImplementationSpecific}
- {path: /assets, pathType: Prefix}
- {path: /favicon.ico, pathType: ImplementationSpecific}
- {path: /, pathType: Exact}
{{- end -}}

{{/* The matches of each rule of the route, as JSON. Before Gateway API 1.2, a rule takes at most 8. */}}
{{- define "queen.route.rules" -}}
{{- if .Values.gateway.matches -}}
{{- toJson (list .Values.gateway.matches) -}}
{{- else -}}
{{- $matches := list -}}
{{- range include "queen.publicPaths" . | fromYamlArray -}}
{{- $matches = append $matches (dict "path" (dict "type" (ternary "PathPrefix" "Exact" (eq .pathType "Prefix")) "value" .path)) -}}
{{- end -}}
{{- toJson (chunk 8 $matches) -}}
{{- end -}}
{{- end -}}

{{/*
The values whose own paths include a top-level folder, such as "internal", as JSON. A match without
a path matches all.
*/}}
{{- define "queen.publishes" -}}
{{- $values := list -}}
{{- $covers := printf "^/($|%s(/|$))" .folder -}}
{{- range ternary .root.Values.ingress.hosts list .root.Values.ingress.enabled -}}
{{- range .paths -}}
{{- if and (ne .pathType "Exact") (regexMatch $covers .path) }}{{ $values = append $values "ingress.hosts[].paths" }}{{ end -}}
{{- end -}}
{{- end -}}
{{- range ternary .root.Values.gateway.matches list .root.Values.gateway.enabled -}}
{{- if and (ne (dig "path" "type" "" .) "Exact") (regexMatch $covers (dig "path" "value" "/" .)) }}{{ $values = append $values "gateway.matches" }}{{ end -}}
{{- end -}}
{{- toJson (uniq $values) -}}
{{- end -}}
