apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "hero.labels" . | nindent 4 }}
data:
  hero.json: | {{- include "hero.config" . | nindent 4 }}
