# Every optional value, with numbers and booleans where Kubernetes needs strings.
fullnameOverride: jobs
nameOverride: queue
commonLabels: {team: 7}
maxUnavailable: 34%
env: [{name: BUILD, value: 20240131}, {name: TOKEN, valueFrom: {secretKeyRef: {name: more, key: token}}}]
envFrom: [{secretRef: {name: more}}]
service:
  type: LoadBalancer
  annotations: {internal: true}
  nodePort: 30082
  loadBalancerClass: hero.example/internal
  loadBalancerSourceRanges: [198.18.0.0/15]
  externalTrafficPolicy: Local
ingress:
  enabled: true
  className: nginx
  annotations: {timeout: 86400}
  hosts: [{host: hero.example}]
  tls: [{secretName: public, hosts: [hero.example]}]
serviceAccount: {create: true, annotations: {role: reports}, automount: true}
extraVolumes: [{name: reports, persistentVolumeClaim: {claimName: reports}}]
extraVolumeMounts: [{name: reports, mountPath: /srv/reports}]
initContainers: [{name: prepare, image: localhost/prepare}]
extraContainers: [{name: sidecar, image: localhost/sidecar}]
podSecurityContext: {runAsUser: null, fsGroup: 1000680000}
securityContext: {readOnlyRootFilesystem: false}
podLabels: {spot: false}
podAnnotations: {port: 8082}
nodeSelector: {gpu: true}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname}]
topologySpreadConstraints: [{maxSkew: 2, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]
priorityClassName: batch
runtimeClassName: runc
hostAliases: [{ip: 198.18.0.1, hostnames: [db]}]
dnsConfig: {searches: [hero.example]}
