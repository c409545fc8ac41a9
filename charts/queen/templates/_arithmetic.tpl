{{/*
The most connections that all services can open, as JSON.

Each pod has a pool of poolSize. In addition:
- a broker has a pool for keys and timers (keyValuePoolSize);
- a maintainer has one connection for the leader's lock. Every replica opens one to try the
  lock, so all are counted;
- the schema job has one connection for the schema's lock.

A broker's connection for the schema's lock is not counted, because its pool is still empty
then. Cancel requests do not count against max_connections. The reserve covers the connection that
each process opens for a moment to check the server.
*/}}
{{- define "queen.connections" -}}
{{- $rows := list -}}
{{- $total := 0 -}}
{{- range $name := include "queen.services" . | fromJsonArray -}}
{{- $set := include "queen.settings" (dict "root" $ "name" $name) | fromJson -}}
{{- $ctx := dict "root" $ "name" $name "set" $set -}}
{{- $pods := include "queen.maxReplicas" $ctx | int -}}
{{- $surge := include "queen.surge" $ctx | int -}}
{{- $own := int $set.poolSize -}}
{{- $beside := 0 -}}
{{- $what := "" -}}
{{- if eq $name "broker" -}}
{{- $beside = int $set.keyValuePoolSize -}}
{{- $what = "for keys and timers" -}}
{{- else if eq $name "maintainer" -}}
{{- $beside = 1 -}}
{{- $what = "for the leader's lock" -}}
{{- end -}}
{{- $sum := mul (add $pods $surge) (add $own $beside) -}}
{{- $total = add $total $sum -}}
{{- $each := printf "%d" $own -}}
{{- if $what }}{{ $each = printf "(%d + %d %s)" $own $beside $what }}{{ end -}}
{{- $rows = append $rows (printf "%-11s (%d pods + %d during an update) x %s = %d" $name $pods $surge $each $sum) -}}
{{- end -}}
{{- if eq .Values.schema.mode "job" -}}
{{- $pool := include "queen.schema.poolSize" . | int -}}
{{- $total = add $total $pool 1 -}}
{{- $rows = append $rows (printf "%-11s 1 job x (%d + 1 for the schema's lock) = %d" "schema" $pool (add $pool 1)) -}}
{{- end -}}
{{- $max := int .Values.database.maxConnections -}}
{{- $reserve := div (add $max 9) 10 -}}
{{- toJson (dict "rows" $rows "total" $total "max" $max "reserve" $reserve "usable" (sub $max $reserve)) -}}
{{- end -}}
