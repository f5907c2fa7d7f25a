{{- $secret := required "set existingSecret to a Secret with admin-key, cluster-key, secrets-key and postgres-url" .Values.existingSecret }}
{{- $scheme := empty .Values.tlsSecret | ternary "HTTP" "HTTPS" -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "hero.fullname" . | quote }}
  labels: {{- include "hero.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {{- include "hero.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "hero.podLabels" . | nindent 8 }}
      annotations:
        checksum/config: {{ include "hero.config" . | sha256sum | quote }}
        {{- with include "hero.strings" .Values.podAnnotations | fromJson }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- with include "hero.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: {{ (.Values.serviceAccount).automount | default false }}
      # A service named hero would add HERO_* variables, which the node reads as settings.
      enableServiceLinks: false
      # The margin covers the preStop hook, the last commits and leaving the cluster.
      terminationGracePeriodSeconds: {{ addf (include "hero.drainSeconds" .) (include "hero.killGraceSeconds" .) 25 | ceil | int }}
      securityContext: {{ include "hero.override" (dict "defaults" (include "hero.podSecurityContext" . | fromYaml) "given" .Values.podSecurityContext) }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ include "hero.strings" .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- range $key := list "affinity" "priorityClassName" "runtimeClassName" "hostAliases" "dnsConfig" "initContainers" "topologySpreadConstraints" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- if not .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "hero.selector" . | nindent 14 }}
      {{- end }}
      containers:
        - name: node
          image: {{ include "hero.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [node]
          env:
            - {name: HERO_CONFIG, value: /etc/hero-supervisor/config/hero.json}
            - {name: HERO_DATA_DIR, value: /var/lib/hero-supervisor/data}
            - name: HERO_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: HERO_CLUSTER_ADVERTISE, value: "$(POD_IP):7946"}
            {{- range .Values.env }}
            - {{ merge (include "hero.strings" (pick . "value") | fromJson) (omit . "value") | toJson }}
            {{- end }}
          {{- with .Values.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          ports:
            - {name: api, containerPort: 8082}
            - {name: peers, containerPort: 7946, protocol: TCP}
            - {name: gossip, containerPort: 7946, protocol: UDP}
          # A node listens only after it has reached and migrated the database.
          startupProbe:
            httpGet: {path: /health, port: api, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /health, port: api, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /ready, port: api, scheme: {{ $scheme }}}
            periodSeconds: 3
            timeoutSeconds: 3
            # In a database outage no pod is ready, yet workers must reach one for as long as the node lease lasts.
            failureThreshold: {{ divf (include "hero.leaseSeconds" .) 3 | ceil | int | max 1 }}
          lifecycle:
            # Lets the service stop sending new connections. SIGTERM then drains the node.
            preStop:
              exec: {command: [sleep, "5"]}
          resources: {{ toJson .Values.resources }}
          securityContext: {{ include "hero.override" (dict "defaults" (include "hero.securityContext" . | fromYaml) "given" .Values.securityContext) }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/hero-supervisor}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/hero-supervisor/config, readOnly: true}
            - {name: secrets, mountPath: /etc/hero-supervisor/secrets, readOnly: true}
            {{- if .Values.tlsSecret }}
            - {name: tls, mountPath: /etc/hero-supervisor/tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with .Values.extraContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
        - {name: data, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        - name: config
          configMap: {name: {{ include "hero.fullname" . | quote }}}
        - name: secrets
          secret: {secretName: {{ $secret | quote }}, defaultMode: 0440}
        {{- with .Values.tlsSecret }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
