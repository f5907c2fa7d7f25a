apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "hero.fullname" . | quote }}
  labels: {{- include "hero.labels" . | nindent 4 }}
data:
  hero.json: | {{- include "hero.config" . | nindent 4 }}
