{{- define "hero.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "hero.labels" -}}
{{ include "hero.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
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
  seeds: ["{{ .Release.Name }}-seeds:7946"]
  keys: ["file:/etc/hero-supervisor/secrets/cluster-key"]
secrets:
  keys: ["file:/etc/hero-supervisor/secrets/secrets-key"]
store:
  postgres:
    url: file:/etc/hero-supervisor/secrets/postgres-url
jobs:
  drain_seconds: {{ .Values.drainSeconds }}
  kill_grace_seconds: {{ .Values.killGraceSeconds }}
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
