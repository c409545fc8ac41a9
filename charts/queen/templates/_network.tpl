{{/*
The ingress and egress rules for one service's pods. All other traffic is blocked. The policies that
a hook needs are hooks themselves, with those annotations in "annotations".
*/}}
{{- define "queen.networkPolicy" -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "queen.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "queen.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  {{- with include "queen.network.ingress" . }}
  ingress:
    {{- . | nindent 4 }}
  {{- end }}
  {{- if ne .name "postgresql" }}
  egress:
    {{- include "queen.network.egress" . | nindent 4 }}
  {{- end }}
{{- end -}}

{{/* One rule, with ports and peers. Without peers it allows all. */}}
{{- define "queen.network.rule" -}}
- {{ with .peers }}{{ $.way }}:
    {{- toYaml . | nindent 4 }}
  {{ end }}ports:
    {{- range .tcp }}
    - port: {{ int . }}
      protocol: TCP
    {{- end }}
    {{- range .udp }}
    - port: {{ int . }}
      protocol: UDP
    {{- end }}
{{- end -}}

{{/* Selects the release's pods that exchange hints, or the pods of one service. */}}
{{- define "queen.network.hinting" -}}
- podSelector:
    matchLabels:
      {{- include "queen.selector" (dict "root" .root) | nindent 6 }}
      queen-hints: "true"
{{- end -}}

{{- define "queen.network.pods" -}}
- podSelector:
    matchLabels:
      {{- include "queen.selector" . | nindent 6 }}
{{- end -}}

{{- define "queen.network.ingress" -}}
{{- $policy := .root.Values.networkPolicy -}}
{{- if eq .name "postgresql" -}}
{{- $peers := list -}}
{{- range concat (include "queen.services" .root | fromJsonArray) (.also | default list) -}}
{{- $peers = concat $peers (include "queen.network.pods" (dict "root" $.root "name" .) | fromYamlArray) -}}
{{- end -}}
{{ include "queen.network.rule" (dict "way" "from" "peers" $peers "tcp" (list 5432)) }}
{{- else if has .name (list "broker" "maintainer" "sweeper") -}}
{{ include "queen.network.rule" (dict "way" "from" "peers" $policy.scrapers "tcp" (list (include "queen.opsPort" .))) }}
{{- if eq .name "broker" }}
{{- $clients := concat ($policy.clients | default list) (include "queen.network.pods" (dict "root" .root "name" "check") | fromYamlArray) }}
{{ include "queen.network.rule" (dict "way" "from" "peers" $clients "tcp" (list 6632 (include "queen.sqs.port" .root) | compact)) }}
{{- end }}
{{- if and .root.Values.hints.enabled (ne .name "maintainer") }}
{{- $peers := include "queen.network.hinting" . | fromYamlArray }}
{{- $port := list .root.Values.hints.port }}
{{ include "queen.network.rule" (dict "way" "from" "peers" $peers "tcp" $port "udp" $port) }}
{{- end }}
{{- end -}}
{{- end -}}

{{- define "queen.network.egress" -}}
{{- $policy := .root.Values.networkPolicy -}}
{{ include "queen.network.rule" (dict "way" "to" "peers" $policy.dns.to "tcp" $policy.dns.ports "udp" $policy.dns.ports) }}
{{- if eq .name "check" }}
{{- $brokers := include "queen.network.pods" (dict "root" .root "name" "broker") | fromYamlArray }}
{{ include "queen.network.rule" (dict "way" "to" "peers" $brokers "tcp" (list 6632)) }}
{{- else }}
{{- $port := $policy.database.port | default .root.Values.database.port | default 5432 }}
{{- $database := $policy.database.to }}
{{- if include "queen.trial" .root }}
{{- $database = include "queen.network.pods" (dict "root" .root "name" "postgresql") | fromYamlArray }}
{{- end }}
{{ include "queen.network.rule" (dict "way" "to" "peers" $database "tcp" (list $port)) }}
{{- if not (has .name (list "schema" "preflight")) }}
{{- include "queen.network.services" . }}
{{- end }}
{{- /* A database proxy in a job needs the same egress as in the services. */}}
{{- with $policy.extraEgress }}
{{ toYaml . }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Egress that only the long-running services need. */}}
{{- define "queen.network.services" -}}
{{- $values := .root.Values -}}
{{- if and $values.hints.enabled (ne .name "maintainer") }}
{{- $peers := include "queen.network.hinting" . | fromYamlArray }}
{{- $port := list $values.hints.port }}
{{ include "queen.network.rule" (dict "way" "to" "peers" $peers "tcp" $port "udp" $port) }}
{{- end }}
{{- with $values.telemetry.endpoint }}
{{ include "queen.network.url" (dict "url" . "policy" $values.networkPolicy.otlp) }}
{{- end }}
{{- if and (eq .name "broker") $values.auth.jwks.url }}
{{ include "queen.network.url" (dict "url" $values.auth.jwks.url "policy" ($values.networkPolicy.jwks | default dict)) }}
{{- end }}
{{- if and (eq .name "broker") (include "queen.webhooks.allow" .root) }}
{{ include "queen.network.webhooks" .root }}
{{- end }}
{{- end -}}

{{/* The egress rule for a URL. The port in the policy's values overrides the URL's. */}}
{{- define "queen.network.url" -}}
{{- $given := regexFind "^https?://[^/]*:[0-9]+(/|$)" .url | trimSuffix "/" | splitList ":" | last -}}
{{- $port := .policy.port | default $given | default (ternary 443 80 (hasPrefix "https:" .url)) -}}
{{ include "queen.network.rule" (dict "way" "to" "peers" .policy.to "tcp" (list $port)) }}
{{- end -}}

{{- define "queen.guard.network" -}}
{{- $policy := .Values.networkPolicy -}}
{{- if $policy.enabled -}}
{{- range $name := list "clients" "scrapers" -}}
{{- if not (get $policy $name) -}}
{{- fail (printf "\n\nnetworkPolicy.%s is empty, which Kubernetes takes for everyone: list the peers, or to allow all write [{namespaceSelector: {}}, {ipBlock: {cidr: 0.0.0.0/0}}].\n" $name) -}}
{{- end -}}
{{- end -}}
{{- else if kindIs "invalid" $policy.enabled -}}
{{- $prometheus := `[{"namespaceSelector":{},"podSelector":{"matchLabels":{"app.kubernetes.io/name":"prometheus"}}}]` -}}
{{- range $name, $given := dict "clients" (ne (toJson $policy.clients) `[{"podSelector":{}}]`) "scrapers" (ne (toJson $policy.scrapers) $prometheus)
  "database.to" $policy.database.to "otlp.to" $policy.otlp.to "jwks.to" $policy.jwks.to "webhooks.to" $policy.webhooks.to -}}
{{- if $given -}}
{{- fail (printf "\n\nnetworkPolicy.%s is set, but no policy is created: set networkPolicy.enabled=true, or networkPolicy.enabled=false to allow all traffic.\n" $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
