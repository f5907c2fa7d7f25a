# The name of the objects; the default is the release's. Set it when the chart is a dependency.
# A parent chart may also set `enabled`, for its dependency's `condition`.
fullnameOverride: ""
# The label app.kubernetes.io/name. It cannot change after the installation.
nameOverride: ""
commonLabels: {}

image:
  # Required: where you pushed the image that you built from deploy/Dockerfile.
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  # "sha256:...", used instead of the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Required: a Secret with the keys admin-key, cluster-key, secrets-key and postgres-url.
existingSecret: ""
# A kubernetes.io/tls Secret. With it, the API accepts only HTTPS.
tlsSecret: ""

replicas: 3
# The number or percentage of pods that may be evicted at a time.
maxUnavailable: 1
# A stopping node waits drainSeconds for its jobs, then sends SIGTERM, and SIGKILL after killGraceSeconds.
# Both also take a duration, such as 10m.
drainSeconds: 30
killGraceSeconds: 5

# The nodes' configuration file. The chart adds the addresses, the secrets and the two times above.
# It is stored in a ConfigMap, so refer to further secrets as env:NAME and set them in `env`.
# Jobs are confined once a key that is not an admin's can submit (jobs.confine).
config:
  log:
    format: json
  runners:
    - name: default
      workers: cluster
# The node's variables. Jobs receive only those that their executor lists in pass_env.
env: []
envFrom: []

service:
  type: ClusterIP
  port: 8082
  annotations: {}
  # 0 lets Kubernetes choose.
  nodePort: 0
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  externalTrafficPolicy: ""

ingress:
  enabled: false
  className: ""
  # Configure your controller for 10 MiB requests and long responses, and with tlsSecret for an HTTPS backend.
  annotations: {}
  # For example [{host: hero.example}]. The path is always /.
  hosts: []
  tls: []

serviceAccount:
  create: false
  # With `create`, the default is the name of the other objects.
  name: ""
  annotations: {}
  # Jobs can read the mounted token.
  automount: false

# For the node and its jobs together. A job that exceeds a memory limit can kill the whole container; see
# "Memory limits" in docs/operations/kubernetes.md.
resources:
  requests:
    cpu: 250m
    memory: 256Mi

extraVolumes: []
extraVolumeMounts: []
initContainers: []
extraContainers: []

# Each key replaces the chart's, and null removes it. By default the node runs as user and group 10001, with a
# read-only root and no capabilities.
podSecurityContext: {}
securityContext: {}

podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
# The default spreads the pods over machines where possible.
topologySpreadConstraints: []
priorityClassName: ""
runtimeClassName: ""
hostAliases: []
dnsConfig: {}
