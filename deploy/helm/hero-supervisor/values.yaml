image:
  # Required: where you pushed the image that you built from deploy/Dockerfile.
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Required: a Secret with the keys admin-key, cluster-key, secrets-key and postgres-url.
existingSecret: ""
# A kubernetes.io/tls Secret. With it, the API accepts only HTTPS.
tlsSecret: ""

replicas: 3
# The number of pods that may be evicted at a time.
maxUnavailable: 1
# A stopping node waits drainSeconds for its jobs, then sends SIGTERM, and SIGKILL after killGraceSeconds.
drainSeconds: 30
killGraceSeconds: 5

# The nodes' configuration file. The chart adds the addresses, the secrets and the two times above.
# It is stored in a ConfigMap, so refer to further secrets as env:NAME and set them in `env`.
config:
  log:
    format: json
  runners:
    - name: default
      workers: cluster
env: []

service:
  type: ClusterIP
  port: 8082

# For the node and its jobs together.
resources:
  requests:
    cpu: 250m
    memory: 256Mi

podAnnotations: {}
nodeSelector: {}
tolerations: []
