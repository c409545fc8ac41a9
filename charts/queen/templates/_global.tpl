{{/*
The pod settings in global, as JSON: "settings" has those that apply, and "ignored" the names of
the others. All charts of a release share global, so a key can have the name of a setting and a
form that is meant for another chart. That must not fail the release.
*/}}
{{- define "queen.global" -}}
{{- $strings := list "labels" "annotations" "podLabels" "podAnnotations" "nodeSelector" -}}
{{- $forms := dict
  "map" (concat $strings (list "affinity" "podSecurityContext" "securityContext" "probes" "shutdown" "strategy" "config" "dnsConfig" "lifecycle"))
  "objects" (list "tolerations" "topologySpreadConstraints" "extraEnv" "extraEnvFrom" "extraVolumes" "extraVolumeMounts" "extraContainers" "initContainers" "hostAliases")
  "string" (list "priorityClassName")
  "number" (list "terminationGracePeriodSeconds" "databaseWaitSeconds" "goMemoryPercent" "revisionHistoryLimit" "minReadySeconds") -}}
{{- $settings := dict -}}
{{- $ignored := list -}}
{{- range $form, $keys := $forms -}}
{{- range $key := $keys -}}
{{- with $value := get ($.Values.global | default dict) $key -}}
{{- if or (ne (include "queen.global.form" $value) $form) (include "queen.global.foreign" (dict "key" $key "value" $value "flat" (has $key $strings))) -}}
{{- $ignored = append $ignored (print "global." $key) -}}
{{- else if has $key $strings -}}
{{- $texts := dict -}}
{{- range $name, $entry := $value }}{{ $_ := set $texts $name (include "queen.text" $entry) }}{{ end -}}
{{- $_ := set $settings $key $texts -}}
{{- else -}}
{{- $_ := set $settings $key $value -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson (dict "settings" $settings "ignored" $ignored) -}}
{{- end -}}

{{/* The form of a value: number, objects (a list of maps), or else its Go kind. */}}
{{- define "queen.global.form" -}}
{{- $form := kindOf . -}}
{{- if has $form (list "int" "int64" "float64") -}}
{{- $form = "number" -}}
{{- else if eq $form "slice" -}}
{{- $form = "objects" -}}
{{- range . }}{{ if not (kindIs "map" .) }}{{ $form = "slice" }}{{ end }}{{ end -}}
{{- end -}}
{{- $form -}}
{{- end -}}

{{/* Not empty if a map in global has an entry that the setting of the same name cannot have. */}}
{{- define "queen.global.foreign" -}}
{{- $entries := dict
  "config" "^[A-Z][A-Z0-9_]*$"
  "affinity" "^(node|pod|podAnti)Affinity$"
  "dnsConfig" "^(nameservers|searches|options)$"
  "lifecycle" "^(postStart|preStop|stopSignal)$"
  "shutdown" "^(timeout|margin)Seconds$"
  "strategy" "^(type|rollingUpdate)$"
  "probes" "^(startup|readiness|liveness)$"
  "podSecurityContext" "^(runAs|fsGroup|supplementalGroups|sysctls|seLinux|seccompProfile|appArmorProfile|windowsOptions)"
  "securityContext" "^(runAs|allowPrivilegeEscalation|capabilities|privileged|procMount|readOnlyRootFilesystem|seLinuxOptions|seccompProfile|appArmorProfile|windowsOptions)" -}}
{{- if kindIs "map" .value -}}
{{- range $name, $entry := .value -}}
{{- if not (regexMatch (get $entries $.key) $name) -}}
true
{{- else if and (or $.flat (eq $.key "config")) (has (kindOf $entry) (list "map" "slice" "invalid")) -}}
true
{{- else if and (eq $.key "probes") (kindIs "map" $entry) -}}
{{- range keys $entry }}{{ if not (regexMatch "(Seconds|Threshold)$" .) }}true{{ end }}{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Removes from a service's settings, in place, the variables of global that would conflict with
others. A parent may set LOG_LEVEL for all of its charts, which is no reason to fail.
*/}}
{{- define "queen.global.dropVariables" -}}
{{- $taken := include "queen.variables.taken" . | fromJsonArray -}}
{{- $defaults := .root.Values.defaults -}}
{{- $own := get .root.Values .name -}}
{{- range $taken -}}
{{- if not (has . (keys ($defaults.config | default dict) ($own.config | default dict))) }}{{ $_ := unset ($.set.config | default dict) . }}{{ end -}}
{{- end -}}
{{- if not (or $defaults.extraEnv $own.extraEnv) -}}
{{- $taken = concat $taken (keys (.set.config | default dict)) -}}
{{- $kept := list -}}
{{- range .set.extraEnv }}{{ if not (has .name $taken) }}{{ $kept = append $kept . }}{{ end }}{{ end -}}
{{- $_ := set .set "extraEnv" $kept -}}
{{- end -}}
{{- end -}}

{{/* The image pull secrets in Kubernetes format. Values may give them as names or as objects. */}}
{{- define "queen.pullSecrets" -}}
{{- $given := (.Values.global).imagePullSecrets | default .Values.image.pullSecrets | default list -}}
{{- $secrets := list -}}
{{- range ternary (list $given) $given (kindIs "string" $given) -}}
{{- $name := . -}}
{{- if kindIs "map" . }}{{ $name = .name }}{{ end -}}
{{- $secrets = append $secrets (dict "name" $name) -}}
{{- end -}}
{{- toYaml (uniq $secrets) -}}
{{- end -}}
