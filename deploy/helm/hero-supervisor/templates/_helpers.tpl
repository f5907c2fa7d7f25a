{{/* `helm upgrade --reuse-values` omits the defaults of newer values, so templates must work without them. */}}

{{- define "hero.fullname" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "hero.selector" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default .Chart.Name | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "hero.labels" -}}
{{- $owned := include "hero.selector" . | fromYaml }}
{{- include "hero.rejectOverlap" (dict "owned" $owned "given" (.Values.commonLabels | default dict) "path" "commonLabels") }}
{{- $defaults := dict "app.kubernetes.io/version" .Chart.AppVersion "app.kubernetes.io/managed-by" .Release.Service }}
{{- merge $owned (include "hero.strings" .Values.commonLabels | fromJson) $defaults | toYaml }}
{{- end }}

{{- define "hero.podLabels" -}}
{{- $given := include "hero.strings" .Values.podLabels | fromJson }}
{{- include "hero.rejectOverlap" (dict "owned" (include "hero.selector" . | fromYaml) "given" $given "path" "podLabels") }}
{{- merge $given (include "hero.labels" . | fromYaml) | toYaml }}
{{- end }}

{{- define "hero.serviceAccount" -}}
{{- $account := .Values.serviceAccount | default dict }}
{{- if $account.name }}{{ $account.name }}{{ else if $account.create }}{{ include "hero.fullname" . }}{{ end }}
{{- end }}

{{/* A scalar as text. toString would print a large number from a values file with an exponent. */}}
{{- define "hero.string" -}}
{{- if kindIs "string" . }}{{ . }}{{ else if not (kindIs "invalid" .) }}{{ toJson . }}{{ end }}
{{- end }}

{{/* A map of strings as JSON. --set makes numbers and booleans, which Kubernetes rejects in labels and annotations. */}}
{{- define "hero.strings" -}}
{{- $strings := dict }}
{{- range $key, $value := . }}
  {{- if not (kindIs "invalid" $value) }}{{ $_ := set $strings $key (include "hero.string" $value) }}{{ end }}
{{- end }}
{{- toJson $strings }}
{{- end }}

{{/* The map .defaults as JSON, with the keys of .given replaced, or removed where they are null. */}}
{{- define "hero.override" -}}
{{- range $key, $value := .given }}
  {{- if kindIs "invalid" $value }}{{ $_ := unset $.defaults $key }}{{ else }}{{ $_ := set $.defaults $key $value }}{{ end }}
{{- end }}
{{- toJson .defaults }}
{{- end }}

{{/* The duration .value in seconds, in the syntax of the node's settings: 90, 2.5, 5min or 1h 30m. .path names it. */}}
{{- define "hero.seconds" -}}
{{- $given := include "hero.string" .value }}
{{- $text := lower $given }}
{{- $number := `([0-9]+\.?[0-9]*|\.[0-9]+)` }}
{{- $total := 0.0 }}
{{- if regexMatch (printf `^\+?%s(e[-+]?[0-9]+)?$` $number) $text }}
  {{- $total = float64 $text }}
{{- else }}
  {{- /* Other tools read 1M as a month. */}}
  {{- $isValid := and $text (not (and (contains "M" $given) (regexMatch `[0-9. ]m([^a-z]|$)` $text))) }}
  {{- range $unit := list (list "w|wks?|weeks?" 604800) (list "d|days?" 86400) (list "h|hrs?|hours?" 3600) (list "m|mins?|minutes?" 60) (list "s|secs?|seconds?" 1) (list "ms|msecs?|milliseconds?" 0.001) }}
    {{- $part := regexFind (printf "^%s *[a-z]+ *" $number) $text }}
    {{- if regexMatch (printf "^%s *(%s) *$" $number (first $unit)) $part }}
      {{- $total = addf $total (mulf (regexFind $number $part | float64) (last $unit)) }}
      {{- $text = trimPrefix $part $text }}
    {{- end }}
  {{- end }}
  {{- if or $text (not $isValid) }}
    {{- fail (printf "%s: expected a number of seconds or a duration such as 30s, 5m or 1h30m, got %q" .path $given) }}
  {{- end }}
{{- end }}
{{- if and .maximum (gt $total (float64 .maximum)) }}
  {{- fail (printf "%s: expected at most %d seconds, got %q" .path .maximum $given) }}
{{- end }}
{{- toJson $total }}
{{- end }}

{{- define "hero.drainSeconds" -}}
{{ include "hero.seconds" (dict "path" "drainSeconds" "value" .Values.drainSeconds "maximum" 86400) }}
{{- end }}

{{- define "hero.killGraceSeconds" -}}
{{ include "hero.seconds" (dict "path" "killGraceSeconds" "value" .Values.killGraceSeconds "maximum" 3600) }}
{{- end }}

{{/* The node lease, with the node's default. A variable overrides the file, as it does for the node. */}}
{{- define "hero.leaseSeconds" -}}
{{- $lease := dict "path" "config.store.postgres.lease_seconds" "value" (((.Values.config.store).postgres).lease_seconds | default 120) }}
{{- range .Values.env }}
  {{- if and (eq (toString .name) "HERO_STORE_POSTGRES_LEASE_SECONDS") .value }}{{ $lease = dict "path" .name "value" .value }}{{ end }}
{{- end }}
{{- include "hero.seconds" $lease }}
{{- end }}

{{- define "hero.image" -}}
{{- $image := .Values.image }}
{{- /* In a values file, 1.0 arrives as 1, and a long number loses digits. */}}
{{- if kindIs "float64" $image.tag }}
  {{- if or (lt $image.tag 100.0) (gt $image.tag 9e15) }}
    {{- fail (printf "image.tag was read as the number %v; put it in quotes" $image.tag) }}
  {{- end }}
{{- end }}
{{- required "set image.repository to the image that you built from deploy/Dockerfile" $image.repository }}
{{- if $image.digest }}@{{ $image.digest }}{{ else }}:{{ include "hero.string" $image.tag | default .Chart.AppVersion }}{{ end }}
{{- end }}

{{- define "hero.podSecurityContext" -}}
runAsNonRoot: true
runAsUser: 10001
runAsGroup: 10001
fsGroup: 10001
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "hero.securityContext" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{/* The settings that the chart owns. */}}
{{- define "hero.settings" -}}
api:
  listen: 0.0.0.0:8082
  {{- if .Values.tlsSecret }}
  tls:
    certificate: /etc/hero-supervisor/tls/tls.crt
    key: /etc/hero-supervisor/tls/tls.key
  {{- end }}
auth:
  admin_secrets: ["file:/etc/hero-supervisor/secrets/admin-key"]
cluster:
  listen: 0.0.0.0:7946
  seeds: ["{{ include "hero.fullname" . }}-seeds:7946"]
  keys: ["file:/etc/hero-supervisor/secrets/cluster-key"]
secrets:
  keys: ["file:/etc/hero-supervisor/secrets/secrets-key"]
store:
  postgres:
    url: file:/etc/hero-supervisor/secrets/postgres-url
jobs:
  drain_seconds: {{ include "hero.drainSeconds" . }}
  kill_grace_seconds: {{ include "hero.killGraceSeconds" . }}
{{- end }}

{{/* Fails if .given has a setting that is also in .owned. */}}
{{- define "hero.rejectOverlap" -}}
{{- range $key, $value := .owned }}
  {{- if hasKey $.given $key }}
    {{- $path := printf "%s.%s" $.path $key }}
    {{- if not (kindIs "map" $value) }}
      {{- fail (printf "%s is set by the chart; remove it, and see values.yaml" $path) }}
    {{- end }}
    {{- include "hero.rejectOverlap" (dict "owned" $value "given" (get $.given $key) "path" $path) }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "hero.config" -}}
{{- $owned := include "hero.settings" . | fromYaml }}
{{- include "hero.rejectOverlap" (dict "owned" $owned "given" .Values.config "path" "config") }}
{{- mergeOverwrite (deepCopy .Values.config) $owned | toPrettyJson }}
{{- end }}
