apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "hero.labels" . | nindent 4 }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "hero.selector" . | nindent 4 }}
  ports:
    - {name: api, port: {{ .Values.service.port }}, targetPort: api}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-seeds
  labels: {{- include "hero.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{- include "hero.selector" . | nindent 4 }}
  ports:
    - {name: peers, port: 7946, targetPort: peers, protocol: TCP}
    - {name: gossip, port: 7946, targetPort: gossip, protocol: UDP}
