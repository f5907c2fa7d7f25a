{{- if (.Values.serviceAccount).create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "hero.serviceAccount" . | quote }}
  labels: {{- include "hero.labels" . | nindent 4 }}
  annotations: {{ include "hero.strings" .Values.serviceAccount.annotations }}
{{- end }}
