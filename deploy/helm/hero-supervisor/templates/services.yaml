apiVersion: v1
kind: Service
metadata:
  name: {{ include "hero.fullname" . | quote }}
  labels: {{- include "hero.labels" . | nindent 4 }}
  annotations: {{ include "hero.strings" .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- range $key := list "loadBalancerClass" "loadBalancerSourceRanges" "externalTrafficPolicy" }}
  {{- with get $.Values.service $key }}
  {{ $key }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  selector: {{- include "hero.selector" . | nindent 4 }}
  ports:
    - name: api
      port: {{ .Values.service.port }}
      targetPort: api
      {{- with .Values.service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hero.fullname" . }}-seeds
  labels: {{- include "hero.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{- include "hero.selector" . | nindent 4 }}
  ports:
    - {name: peers, port: 7946, targetPort: peers, protocol: TCP}
    - {name: gossip, port: 7946, targetPort: gossip, protocol: UDP}
