{{/*
Names and labels. Every named template takes a dict with root (the top-level context), name
(broker, maintainer or sweeper) and set (that service's settings, from queen.settings).
*/}}

{{/* In a dependency, .Chart.Name is the alias, which may have capitals and underscores. */}}
{{- define "queen.name" -}}
{{- .Values.nameOverride | default .Chart.Name | lower | replace "_" "-" | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{/* With the longest suffix this is 63 characters, the limit for labels and host names. */}}
{{- define "queen.fullname" -}}
{{- $name := include "queen.name" . -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 40 | trimSuffix "-" -}}
{{- else if contains $name .Release.Name -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name $name | trunc 40 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "queen.service.name" -}}
{{- printf "%s-%s" (include "queen.fullname" .root) .name -}}
{{- end -}}

{{/*
The labels that selectors match. They must never change, because selectors are immutable.
User-chosen names are quoted, so that a name made of digits stays a string.
*/}}
{{- define "queen.selector" -}}
app.kubernetes.io/name: {{ include "queen.name" .root | quote }}
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
{{- with .name }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- end -}}

{{/*
The labels of pods. Selector labels override labels from values, which override informational
ones. None of them changes unless the pods must be replaced anyway.
*/}}
{{- define "queen.podLabels" -}}
{{- $frozen := include "queen.selector" . | fromYaml -}}
{{- if has .name (list "broker" "sweeper") -}}
{{- $_ := set $frozen "queen-hints" "true" -}}
{{- end -}}
{{- $more := dig "podLabels" dict (.set | default dict) -}}
{{- toYaml (merge $frozen $more (.root.Values.commonLabels | default dict) (include "queen.about" . | fromYaml)) -}}
{{- end -}}

{{- define "queen.about" -}}
app.kubernetes.io/version: {{ .root.Chart.AppVersion | replace "+" "_" | quote }}
app.kubernetes.io/part-of: queen
{{- with include "queen.cell" .root }}
queen-cell: {{ . | quote }}
{{- end }}
{{- end -}}

{{/* The name of the cell as text, which may be "0". Takes the top-level context. */}}
{{- define "queen.cell" -}}
{{- if not (kindIs "invalid" .Values.cell) }}{{ include "queen.text" .Values.cell }}{{ end -}}
{{- end -}}

{{/* The labels of all other objects. */}}
{{- define "queen.labels" -}}
{{- $frozen := include "queen.selector" . | fromYaml -}}
{{- $chart := dict "helm.sh/chart" (printf "%s-%s" .root.Chart.Name .root.Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-")
  "app.kubernetes.io/managed-by" .root.Release.Service -}}
{{- toYaml (merge $frozen (.labels | default dict) (.root.Values.commonLabels | default dict) $chart (include "queen.about" . | fromYaml)) -}}
{{- end -}}

{{/* The metadata of an object: its name ("as", or else the service's), labels and any annotations. */}}
{{- define "queen.metadata" -}}
name: {{ .as | default (include "queen.service.name" .) | quote }}
namespace: {{ .root.Release.Namespace | quote }}
labels:
  {{- include "queen.labels" . | nindent 2 }}
{{- with merge (dict) (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "queen.serviceAccountName" -}}
{{- if .Values.serviceAccount.create -}}
{{- .Values.serviceAccount.name | default (include "queen.fullname" .) -}}
{{- else -}}
{{- .Values.serviceAccount.name | default "default" -}}
{{- end -}}
{{- end -}}

{{/* The image of a service. */}}
{{- define "queen.image" -}}
{{- $common := .root.Values.image -}}
{{- $tag := include "queen.image.tag" $common | default .root.Chart.AppVersion -}}
{{- /* The schema job and the test run the broker's image. */ -}}
{{- $image := (get .root.Values (ternary .name "broker" (has .name (list "maintainer" "sweeper")))).image -}}
{{- include "queen.image.reference" (dict "root" .root "image" $image "registry" $common.registry "tag" $tag) -}}
{{- end -}}

{{/* A digest identifies the image exactly, so it overrides the image's tag and the fallback in "tag". */}}
{{- define "queen.image.reference" -}}
{{- with (.root.Values.global).imageRegistry | default .registry }}{{ trimSuffix "/" . }}/{{ end -}}
{{- .image.repository -}}
{{- if .image.digest }}@{{ .image.digest }}{{ else }}:{{ include "queen.image.tag" .image | default .tag }}{{ end -}}
{{- end -}}

{{/*
The tag of an image block as text. Helm reads a number in a values file as a float, which is exact
only below 2^53.
*/}}
{{- define "queen.image.tag" -}}
{{- if and (kindIs "float64" .tag) (ge .tag 9007199254740992.0) -}}
{{- fail (printf "\n\nThe image tag %v has too many digits for a number, so Helm has rounded it. Put it in quotes, or use --set-string.\n" .tag) -}}
{{- else if not (kindIs "invalid" .tag) -}}
{{- include "queen.text" .tag -}}
{{- end -}}
{{- end -}}
