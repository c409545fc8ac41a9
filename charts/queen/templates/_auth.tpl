{{/* Not empty if clients need a token. They do unless auth.enabled is false, or is unset while queen.keepsProxy holds. */}}
{{- define "queen.tokens" -}}
{{- if kindIs "invalid" .Values.auth.enabled -}}
{{- if not (include "queen.keepsProxy" .) }}true{{ end -}}
{{- else if ne (toString .Values.auth.enabled) "false" }}true{{ end -}}
{{- end -}}

{{/*
Where the keys that verify tokens come from, as JSON; empty without tokens.
- algorithm: the value of JWT_ALGORITHM
- secret: the Secret with the shared secret, if one is used; generated: whether the chart creates it
- publicKeySecret: the Secret with the public key, if one is used

No shared secret is generated beside public keys, because whoever can read it can sign tokens.
*/}}
{{- define "queen.auth" -}}
{{- $keys := dict -}}
{{- with .Values.auth -}}
{{- if include "queen.tokens" $ -}}
{{- $public := or .jwks.url .publicKey -}}
{{- $stored := and .existingSecret .secretKeys.publicKey (not .publicKey) -}}
{{- /* Both keys have default names, so with no algorithm only an empty secretKeys.secret selects the public one. */ -}}
{{- if and (not .algorithm) .secretKeys.secret }}{{ $stored = false }}{{ end -}}
{{- $algorithm := .algorithm | default (ternary "HS256" "auto" (empty (or $public $stored))) -}}
{{- $_ := set $keys "algorithm" $algorithm -}}
{{- if and $stored (not (hasPrefix "HS" $algorithm)) }}{{ $_ := set $keys "publicKeySecret" .existingSecret }}{{ end -}}
{{- if and .secretKeys.secret (regexMatch "^(HS|auto)" $algorithm) -}}
{{- if .existingSecret -}}
{{- $_ := set $keys "secret" .existingSecret -}}
{{- else if not $public -}}
{{- $_ := set $keys "secret" (printf "%s-auth" (include "queen.fullname" $)) -}}
{{- $_ := set $keys "generated" true -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $keys -}}
{{- end -}}

{{/* The brokers' variables for authentication and tenancy. */}}
{{- define "queen.env.auth" -}}
{{- $keys := include "queen.auth" . | fromJson -}}
{{- $tenancy := .Values.tenancy -}}
{{- with .Values.auth }}
- name: JWT_ENABLED
  value: {{ include "queen.tokens" $ | default "false" | quote }}
{{- if $keys }}
- name: JWT_ALGORITHM
  value: {{ $keys.algorithm }}
{{- if $keys.secret }}
- name: JWT_SECRET
  {{- include "queen.env.secret" (dict "secret" $keys.secret "key" .secretKeys.secret) | nindent 2 }}
{{- end }}
{{- if $keys.publicKeySecret }}
- name: JWT_PUBLIC_KEY
  {{- include "queen.env.secret" (dict "secret" $keys.publicKeySecret "key" .secretKeys.publicKey) | nindent 2 }}
{{- end }}
{{- if .jwks.url }}
- name: JWT_JWKS_URL
  value: {{ .jwks.url | quote }}
- name: JWT_JWKS_REFRESH_INTERVAL
  value: {{ int .jwks.refreshSeconds | quote }}
- name: JWT_JWKS_TIMEOUT_MS
  value: {{ int .jwks.timeoutMilliseconds | quote }}
{{- if (.jwks.caSecret).name }}
- name: JWT_JWKS_CA_CERT
  value: /etc/queen/jwks-ca/ca.crt
{{- end }}
{{- end }}
{{- range $name, $value := dict "JWT_PUBLIC_KEY" .publicKey "JWT_ISSUER" .issuer "JWT_AUDIENCE" .audience "JWT_TENANT_CLAIM" $tenancy.claim
  "JWT_TENANT_FROM_NAME" $tenancy.fromName "JWT_DEFAULT_TENANT_NAME" $tenancy.defaultName "JWT_CLIENT_ID" (.clientIds | default "")
  "JWT_ROLES_CLAIM" .claims.role "JWT_ROLES_ARRAY_CLAIM" .claims.roles "JWT_QUEUES_CLAIM" .claims.queues "JWT_ROLE_ADMIN" .roles.admin
  "JWT_ROLE_READ_WRITE" .roles.readWrite "JWT_ROLE_READ_ONLY" .roles.readOnly "JWT_ROLE_WRITE_ONLY" .roles.writeOnly }}
{{- /* An empty list is passed on, because it grants a role to nobody. */}}
{{- if kindIs "slice" $value }}{{ $value = toJson $value }}{{ end }}
{{- if $value }}
- name: {{ $name }}
  value: {{ $value | toString | replace "$" "$$" | quote }}
{{- end }}
{{- end }}
- name: JWT_CLOCK_SKEW
  value: {{ int .clockSkewSeconds | quote }}
- name: JWT_SKIP_PATHS
  value: {{ without (.skipPaths | default list) "/metrics/prometheus" | join "," | quote }}
{{- end }}
{{- end }}
{{- if .Values.tenancy.header }}
- name: QUEEN_TENANCY_HEADER
  value: "true"
- name: QUEEN_KV_TRUSTED_PROXY
  value: {{ .Values.tenancy.trustedProxy | quote }}
{{- end }}
{{- end -}}

{{/*
The brokers' JWT_* variables by name, as JSON. They include those of config and extraEnv, which
can change what a token must contain.
*/}}
{{- define "queen.auth.variables" -}}
{{- $set := include "queen.settings" (dict "root" . "name" "broker") | fromJson -}}
{{- $variables := dict -}}
{{- range include "queen.env" (dict "root" . "name" "broker" "set" $set) | fromYamlArray -}}
{{- if hasPrefix "JWT_" .name }}{{ $_ := set $variables .name . }}{{ end -}}
{{- end -}}
{{- toJson $variables -}}
{{- end -}}

{{- define "queen.guard.auth" -}}
{{- $keys := include "queen.auth" . | fromJson -}}
{{- with .Values.auth -}}
{{- if $keys -}}
{{- $shared := hasPrefix "HS" $keys.algorithm -}}
{{- if and $shared (or .publicKey (and .jwks.url (not $keys.secret))) -}}
{{- fail (printf "\n\nauth.algorithm is %s, which cannot use auth.jwks.url or auth.publicKey. Set auth.algorithm=auto, or the algorithm of your keys.\n" $keys.algorithm) -}}
{{- end -}}
{{- if not (or $keys.secret $keys.publicKeySecret .publicKey .jwks.url) -}}
{{- fail (printf "\n\nBrokers have no key to check %s tokens with. Set auth.existingSecret (with auth.secretKeys.secret for HS algorithms, auth.secretKeys.publicKey for the others), auth.publicKey or auth.jwks.url. For a generated secret, leave out auth.algorithm and auth.secretKeys.\n" $keys.algorithm) -}}
{{- end -}}
{{- if and (.jwks.caSecret).name (not (hasPrefix "https://" (.jwks.url | default ""))) -}}
{{- fail "\n\nauth.jwks.caSecret.name is set, but auth.jwks.url is not an https:// URL. Set the URL, or leave the secret out.\n" -}}
{{- end -}}
{{- /* Variables from extraEnvFrom are unknown here. The brokers check them. */ -}}
{{- $jwt := include "queen.auth.variables" $ | fromJson -}}
{{- if and .jwks.url (not (or $jwt.JWT_AUDIENCE $jwt.JWT_CLIENT_ID (include "queen.broker.envFrom" $))) -}}
{{- fail "\n\nauth.jwks.url alone would accept the tokens that the provider issues for any other application: set auth.audience, or auth.clientIds for tokens without an audience.\n" -}}
{{- end -}}
{{- else -}}
{{- include "queen.guard.open" $ -}}
{{- end -}}
{{- end -}}
{{- if and .Values.tenancy.fromName (not .Values.tenancy.claim) -}}
{{- fail "\n\ntenancy.fromName is set, but no claim holds the name. Set tenancy.claim.\n" -}}
{{- end -}}
{{- if and .Values.tenancy.defaultName (not .Values.tenancy.fromName) -}}
{{- fail "\n\ntenancy.defaultName is set, but tenants have no names. Set tenancy.fromName=true.\n" -}}
{{- end -}}
{{- if and .Values.tenancy.header (not .Values.tenancy.trustedProxy) -}}
{{- fail "\n\ntenancy.header is set without tenancy.trustedProxy. Any client could read any tenant's data. Put a proxy in front of the brokers that sets x-queen-tenant, and confirm it with tenancy.trustedProxy=true. Without a proxy, use tenancy.claim.\n" -}}
{{- end -}}
{{- $published := concat (include "queen.proxies" . | fromJsonArray) (include "queen.publishedService" . | fromJsonArray) -}}
{{- if and .Values.tenancy.header $published (not (or .Values.tenancy.claim .Values.tenancy.allowPublished)) -}}
{{- fail (printf "\n\nWith tenancy.header, a client of %s could name any tenant: take the tenant from the token with tenancy.claim, or set tenancy.allowPublished=true if your proxy sets the header there too.\n" (join " or " $published)) -}}
{{- end -}}
{{- end -}}

{{/* Whoever sets one of these expects tokens, so open brokers must not ignore it. */}}
{{- define "queen.guard.open" -}}
{{- $auth := .Values.auth -}}
{{- $given := keys (omit (include "queen.auth.variables" . | fromJson) "JWT_ENABLED") | sortAlpha -}}
{{- range $name, $value := dict "auth.algorithm" $auth.algorithm "auth.existingSecret" $auth.existingSecret "auth.publicKey" $auth.publicKey
  "auth.jwks.url" $auth.jwks.url "auth.jwks.caSecret.name" $auth.jwks.caSecret.name "auth.issuer" $auth.issuer "auth.audience" $auth.audience
  "auth.clientIds" $auth.clientIds "auth.claims" (values $auth.claims | compact) "auth.roles" (without (values $auth.roles) "")
  "auth.skipPaths" (ne (toJson $auth.skipPaths) `["/","/health","/metrics"]`) "tenancy.claim" .Values.tenancy.claim -}}
{{- if $value }}{{ $given = append $given $name }}{{ end -}}
{{- end -}}
{{- with $given -}}
{{- fail (printf "\n\nTokens are off, so brokers would ignore %s: set auth.enabled=true to require tokens, or remove the rest to serve everyone.\n" (join ", " .)) -}}
{{- end -}}
{{- end -}}
