{{/* The memory of a waiting pop in KiB. A TLS connection keeps its buffers while it waits. */}}
{{- define "queen.memory.parkedKiB" -}}
{{- if include "queen.tls" .root }}96{{ else }}8{{ end -}}
{{- end -}}

{{/*
The most memory that a broker can use, in MiB, as JSON. The broker computes the same sum from
its variables, with a base of 192 MiB, and sets its garbage collector to stay within it. Pop
responses and their segments use part of the base, and share the second requestBodiesMiB with
request items. Streams and the calls that other brokers forward use those same budgets.
*/}}
{{- define "queen.memory" -}}
{{- $memory := .set.memory -}}
{{- $bodies := int $memory.requestBodiesMiB -}}
{{- $each := include "queen.memory.parkedKiB" . | int -}}
{{- $parked := div (add (mul (int .set.longPoll.maxParked) $each) 1023) 1024 -}}
{{- $eighth := div (add $bodies 7) 8 -}}
{{- $spool := ternary 32 0 (not (empty .root.Values.spool.enabled)) -}}
{{- $total := add (int $memory.dedupCacheMiB) (int $memory.ackRegistryMiB) (int $memory.segmentCacheMiB) (int $memory.ephemeralMiB) (mul 2 $bodies) $eighth $parked $spool (int $memory.baseMiB) -}}
{{- $text := printf "dedupCacheMiB %d + ackRegistryMiB %d + segmentCacheMiB %d + ephemeralMiB %d + requestBodiesMiB 2 x %d + an eighth of it %d + parked pops %d (longPoll.maxParked x %d KiB) + spool %d + baseMiB %d = %d MiB"
  (int $memory.dedupCacheMiB) (int $memory.ackRegistryMiB) (int $memory.segmentCacheMiB) (int $memory.ephemeralMiB) $bodies $eighth $parked $each $spool (int $memory.baseMiB) $total -}}
{{- toJson (dict "total" $total "spool" $spool "text" $text) -}}
{{- end -}}

{{/*
Fills in the memory settings of a broker that the values leave unset, in place.

Each has a full size, which is the broker's own default, and a smallest size. The smallest sizes
add up to 256 MiB. If the full sizes do not fit the limit, all unset sizes are lowered by the same
fraction of their range. If the sum is still too large, ephemeral queues get only what is left, so
that values written without them in mind still render. queen.guard.memory rejects the rest.
*/}}
{{- define "queen.memory.derive" -}}
{{- $set := .set -}}
{{- $body := int $set.maxBodyMiB -}}
{{- $parked := include "queen.memory.parkedKiB" . | int -}}
{{- $_ := set $set "given" (include "queen.variables.given" . | fromJson) -}}
{{- with $set.given.QUEEN_EPHEMERAL_MAX_BYTES -}}
{{- $_ := set $set.memory "ephemeralMiB" (div (add (int64 .) 1048575) 1048576) -}}
{{- end -}}
{{- $ephemeralUnset := kindIs "invalid" $set.memory.ephemeralMiB -}}
{{- /* The cost of a unit is in KiB. */ -}}
{{- $terms := list
  (dict "in" $set.memory "key" "dedupCacheMiB" "least" 8 "full" 512 "cost" 1024)
  (dict "in" $set.memory "key" "ackRegistryMiB" "least" 4 "full" 64 "cost" 1024)
  (dict "in" $set.memory "key" "segmentCacheMiB" "least" 6 "full" 32 "cost" 1024)
  (dict "in" $set.memory "key" "ephemeralMiB" "least" 4 "full" 256 "cost" 1024)
  (dict "in" $set.memory "key" "requestBodiesMiB" "least" (max 16 $body) "full" (max 256 $body) "cost" 2176)
  (dict "in" $set.longPoll "key" "maxParked" "least" (div 8192 $parked) "full" 20000 "cost" $parked) -}}
{{- $unset := list -}}
{{- $range := 0 -}}
{{- range $terms -}}
{{- if kindIs "invalid" (index .in .key) -}}
{{- $unset = append $unset . -}}
{{- $range = add $range (mul (sub .full .least) .cost) -}}
{{- $_ := set .in .key .full -}}
{{- end -}}
{{- end -}}
{{- with include "queen.memoryLimit" . -}}
{{- $limit := div (int64 .) 1048576 -}}
{{- if and $range (gt (int64 (include "queen.memory" $ | fromJson).total) $limit) -}}
{{- range $unset }}{{ $_ := set .in .key .least }}{{ end -}}
{{- /* The broker needs its base of 192 MiB whatever baseMiB says, and queen.memory rounds up two terms. */ -}}
{{- $needed := add (int64 (include "queen.memory" $ | fromJson).total) (max 0 (sub 192 $set.memory.baseMiB)) 2 -}}
{{- $spare := mul (max 0 (sub $limit $needed)) 1024 -}}
{{- range $unset }}{{ $_ := set .in .key (add .least (div (mul (sub .full .least) $spare) $range)) }}{{ end -}}
{{- $excess := sub (int64 (include "queen.memory" $ | fromJson).total) $limit -}}
{{- if and $ephemeralUnset (gt $excess 0) -}}
{{- $_ := set $set.memory "ephemeralMiB" (max 0 (sub $set.memory.ephemeralMiB $excess)) -}}
{{- end -}}
{{- end -}}
{{- /* Kubernetes rejects a request above the limit, so the one in values.yaml follows the limit down. */ -}}
{{- if and (lt $limit 512) (eq (toString ($set.resources.requests).memory) "512Mi") -}}
{{- $_ := set $set.resources.requests "memory" $set.resources.limits.memory -}}
{{- end -}}
{{- end -}}
{{- $_ := set $set "maxBodyMiB" ($body | default (min 64 $set.memory.requestBodiesMiB)) -}}
{{- end -}}
