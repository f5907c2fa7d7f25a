{{- if (.Values.ingress).enabled }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "hero.fullname" . | quote }}
  labels: {{- include "hero.labels" . | nindent 4 }}
  annotations: {{ include "hero.strings" .Values.ingress.annotations }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with .Values.ingress.tls }}
  tls: {{ toJson . }}
  {{- end }}
  rules:
    {{- if not .Values.ingress.hosts }}{{ fail "ingress.enabled requires ingress.hosts" }}{{ end }}
    {{- range .Values.ingress.hosts }}
    - host: {{ quote .host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ include "hero.fullname" $ | quote }}
                port: {name: api}
    {{- end }}
{{- end }}
