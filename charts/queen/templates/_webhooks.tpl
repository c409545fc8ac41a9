{{/* The entries of webhooks.allow with commas between them, or empty if webhooks are off. */}}
{{- define "queen.webhooks.allow" -}}
{{- join "," (regexFindAll `[^,\s]+` (include "queen.text" (.Values.webhooks.allow | default "") | lower) -1 | uniq) -}}
{{- end -}}

{{- define "queen.env.webhooks" -}}
{{- with include "queen.webhooks.allow" . }}
- name: QUEEN_WEBHOOK_ALLOW
  value: {{ quote . }}
- name: QUEEN_WEBHOOK_MAX_PER_TENANT
  value: {{ int ($.Values.webhooks.maxPerTenant | default 1000) | quote }}
{{- if $.Values.webhooks.caSecret.name }}
- name: QUEEN_WEBHOOK_CA_CERT
  value: /etc/queen/webhook-ca/ca.crt
{{- end }}
{{- if $.Values.webhooks.clientCertSecret }}
- name: QUEEN_WEBHOOK_CLIENT_CERT
  value: /etc/queen/webhook-client/tls.crt
- name: QUEEN_WEBHOOK_CLIENT_KEY
  value: /etc/queen/webhook-client/tls.key
{{- end }}
{{- with $.Values.webhooks.proxySecret.name }}
- name: QUEEN_WEBHOOK_PROXY
  {{- include "queen.env.secret" (dict "secret" . "key" ($.Values.webhooks.proxySecret.key | default "url")) | nindent 2 }}
{{- end }}
{{- with $.Values.webhooks.proxy }}
- name: QUEEN_WEBHOOK_PROXY
  value: {{ quote . }}
{{- end }}
{{- if $.Values.webhooks.showResponses }}
- name: QUEEN_WEBHOOK_SHOW_RESPONSES
  value: "true"
{{- end }}
{{- end }}
{{- end -}}

{{/*
The networks of one entry of webhooks.allow. They must cover all that a broker accepts for the entry.
Its own check is finer: it also rejects documentation ranges, and private addresses behind the NAT64 prefix.
*/}}
{{- define "queen.webhooks.peers" -}}
{{- if eq . "public" -}}
- ipBlock:
    cidr: 0.0.0.0/0
    except: [0.0.0.0/8, 10.0.0.0/8, 100.64.0.0/10, 127.0.0.0/8, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16, 198.18.0.0/15, 224.0.0.0/3]
- ipBlock: {cidr: "2000::/3"}
- ipBlock: {cidr: "64:ff9b::/96"}
{{- else if eq . "0.0.0.0/0" -}}
- ipBlock: {cidr: 0.0.0.0/0, except: [169.254.0.0/16]}
{{- else if eq . "::/0" -}}
- ipBlock: {cidr: "::/0", except: ["fe80::/10"]}
{{- else if contains "/" . -}}
- ipBlock: {cidr: {{ quote . }}}
{{- else -}}
- ipBlock: {cidr: "{{ . }}/{{ ternary 128 32 (contains ":" .) }}"}
{{- end -}}
{{- end -}}

{{/* The brokers' egress rule: to the proxy, or else to the endpoints. Webhooks must be on, because a rule without peers would allow all. */}}
{{- define "queen.network.webhooks" -}}
{{- $policy := .Values.networkPolicy.webhooks | default dict -}}
{{- $peers := $policy.to | default list -}}
{{- if not (or .Values.webhooks.proxy .Values.webhooks.proxySecret.name) -}}
{{- range include "queen.webhooks.allow" . | splitList "," -}}
{{- $peers = concat $peers (include "queen.webhooks.peers" . | fromYamlArray) -}}
{{- end -}}
{{- end -}}
{{- if and .Values.webhooks.proxy (not $policy.ports) -}}
{{ include "queen.network.url" (dict "url" .Values.webhooks.proxy "policy" $policy) }}
{{- else if not (or $peers $policy.ports) -}}
{{- fail "\n\nThe network policy cannot read the proxy's address from webhooks.proxySecret. Set networkPolicy.webhooks.to or networkPolicy.webhooks.ports.\n" -}}
{{- else -}}
{{ include "queen.network.rule" (dict "way" "to" "peers" $peers "tcp" $policy.ports) }}
{{- if not $policy.ports }}
    - protocol: TCP
{{- end }}
{{- end -}}
{{- end -}}

{{- define "queen.guard.webhooks" -}}
{{- if and .Values.webhooks.proxy .Values.webhooks.proxySecret.name -}}
{{- fail "\n\nwebhooks.proxy and webhooks.proxySecret.name are both set. Keep one of them.\n" -}}
{{- end -}}
{{- $octet := `(25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)` -}}
{{- $ipv4 := printf `(%s\.){3}%[1]s(/(3[0-2]|[12]?\d))?` $octet -}}
{{- $ipv6 := printf `((%s:){7}%[1]s|(%[1]s(:%[1]s){0,6})?::(%[1]s(:%[1]s){0,6})?)(/(12[0-8]|1[01]\d|[1-9]?\d))?` "[0-9a-f]{1,4}" -}}
{{- range include "queen.webhooks.allow" . | splitList "," | compact -}}
{{- $tooLong := and (contains "::" .) (gt (len (regexFindAll "[0-9a-f]+" (splitList "/" . | first) -1)) 7) -}}
{{- if or $tooLong (not (regexMatch (printf "^(public|%s|%s)$" $ipv4 $ipv6) .)) -}}
{{- fail (printf "\n\nwebhooks.allow has %q. Each entry must be public, an address, or a range such as 10.96.0.0/12 or fd00::/8. For a host name, list the range of its addresses.\n" .) -}}
{{- else if regexMatch `^(0\.0\.0\.0(/32)?$|::(/128)?$|169\.254\.|2(2[4-9]|3\d)\.|fe[89ab][0-9a-f]:|ff[0-9a-f]{2}:)` . -}}
{{- fail (printf "\n\nwebhooks.allow has %q, but brokers never connect to link-local, multicast or unspecified addresses. Remove it. For all other IPv4 addresses, write 0.0.0.0/0.\n" .) -}}
{{- else if regexMatch `^(2002:|64:ff9b::)` . -}}
{{- fail (printf "\n\nwebhooks.allow has %q. Brokers check such addresses as the IPv4 addresses inside them, so list those.\n" .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
