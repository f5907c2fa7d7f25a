apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "hero.fullname" . | quote }}
  labels: {{- include "hero.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.maxUnavailable }}
  selector:
    matchLabels: {{- include "hero.selector" . | nindent 6 }}
