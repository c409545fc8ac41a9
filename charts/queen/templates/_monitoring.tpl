{{/* The scrape endpoint and interval. Takes root, and the values of a monitor in "monitor". */}}
{{- define "queen.endpoint" -}}
{{- $relabelings := .monitor.relabelings | default list -}}
{{- with include "queen.cell" .root -}}
{{- $relabelings = prepend $relabelings (dict "action" "replace" "targetLabel" "cell" "replacement" .) -}}
{{- end -}}
- port: ops
  path: /metrics
  {{- with .monitor.interval }}
  interval: {{ . }}
  {{- end }}
  {{- with .monitor.scrapeTimeout }}
  scrapeTimeout: {{ . }}
  {{- end }}
  {{- with $relabelings }}
  relabelings:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .monitor.metricRelabelings }}
  metricRelabelings:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end -}}

{{/*
The alert rules. The file is not rendered, because its braces are Prometheus templates. A cell's
rules select only its own series, so that several releases do not raise the same alert, and they
report the cell as down even if it has never been scraped.
*/}}
{{- define "queen.alerts" -}}
{{- $text := .Files.Get "files/alerts.yaml" -}}
{{- with $cell := include "queen.cell" . -}}
{{- $alerts := fromYaml $text -}}
{{- range $alerts.groups -}}
{{- range .rules -}}
{{- $expr := regexReplaceAll `\b(up|queen_\w+|http_server_\w+)\b(?:\{([^}]*)\})?` .expr (printf "${1}{cell=%q,${2}}" $cell) -}}
{{- $_ := set . "expr" ($expr | replace ",}" "}" | replace "vector(1)" (printf `label_replace(vector(1), "cell", %q, "", "")` $cell)) -}}
{{- end -}}
{{- end -}}
{{- $text = toYaml $alerts -}}
{{- end -}}
{{- trim $text -}}
{{- end -}}
