# The defaults: one group of three members on three nodes, without accounts or TLS. values-production.yaml has those.
# The manual's page is docs/deploy/kubernetes.md.

# Every object's name begins with this. Default: the release's name, with -raftmq unless it contains that.
fullnameOverride: ""
# The cluster's DNS suffix.
clusterDomain: cluster.local
# The name that clients and tools see. It cannot be changed later.
clusterName: RaftCluster

image:
  repository: raftmq
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of broker groups, named broker-a, broker-b and so on.
groups: 1
# The members of each group: 1, 3, 5 or 7.
members: 3
# Where the members of a group run, and the name servers:
#   nodes  each on a node of its own
#   zones  the same, and evenly over the zones
#   none   anywhere, to try it on one node
spread: nodes

broker:
  # Any key of conf/broker-reference.conf but those that the chart needs. It overrides what other values set.
  config: {}
  storage:
    # Kubernetes refuses to change these two later. To grow a volume, edit its claim.
    size: 100Gi
    className: ""
  resources:
    requests: {cpu: "1", memory: 1Gi}
    limits: {memory: 4Gi}
  extraEnv: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

nameServer:
  replicas: 2
  # Any key of conf/namesrv-reference.conf.
  config: {}
  storage:
    size: 1Gi
    className: ""
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}
  extraEnv: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

# Any user and group work. Where the platform assigns them, as OpenShift does, set these three ids to null.
podSecurityContext:
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
# For a cloud's workload identity. The pods need no rights at the API server.
serviceAccountName: ""

# The chart makes no Secret. Each of the next four parts is on if it names one, and the other fields are keys in it.
accounts:
  secretName: ""
  # The first user, and the servers' own account, each as {"username":"NAME","password":"SECRET"}. Servers read them
  # only at their start, so to replace the servers' secret, name other keys here as the manual says.
  admin: admin.json
  cluster: cluster.json
# TLS for clients and between the servers. The keys are those of cert-manager.
tls:
  secretName: ""
  cert: tls.crt
  key: tls.key
  ca: ca.crt
  # permissive also admits clients without TLS.
  mode: enforcing
# TLS for the Raft port. Whoever has a certificate of this CA can pose as a member.
memberTls:
  secretName: ""
  cert: tls.crt
  key: tls.key
  ca: ca.crt
encryption:
  secretName: ""
  key: master.key

# Where the groups copy their logs: an S3 bucket, or a claim that all members can mount at once (ReadWriteMany).
archive:
  claimName: ""
  s3:
    # The bucket's name, optionally with a folder: name/folder.
    bucket: ""
    # Empty for Amazon's.
    endpoint: ""
    region: us-east-1
    # A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    secretName: ""

# broker-a serves these. Its gRPC port reaches the topics of all groups.
grpc: {enabled: true}
mqtt: {enabled: false}
amqp: {enabled: false}
# Without accounts, only kubectl port-forward reaches the console.
console: {enabled: false}

# Access from outside the cluster.
external:
  enabled: false
  # LoadBalancer or NodePort.
  type: LoadBalancer
  # The host name or IP address at which all clients reach each group. With NodePort, one host serves all groups.
  hosts: []
  annotations: {}
  # Local keeps the clients' addresses, and lets a load balancer see which nodes have a ready member.
  externalTrafficPolicy: Local
  loadBalancerSourceRanges: []
  # With NodePort. Each further name server and group takes the port after that of the one before.
  nodePorts: {namesrv: 30876, remoting: 30911, grpc: 30081, mqtt: 31883, amqp: 30672}
  # Without accounts, whoever reaches the ports may do everything.
  allowWithoutAccounts: false

# These need the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

# Closes the Raft port to all but a group's members, and the other ports to all but the listed NetworkPolicy peers.
# Without accounts, nothing else keeps pods out, and the release's namespace is admitted too.
networkPolicy:
  # true or "off". Default: on without accounts.
  enabled: null
  # Such as [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}]. With accounts, no list admits all.
  clients: null
  # The same for the metrics port. Default without accounts, if there is a serviceMonitor: the Prometheus pods.
  monitoring: null

# The Jobs that check an upgrade before it begins, and change the groups' members.
hooks:
  enabled: true
  # How long a Job waits for members that are away, or for leaders.
  waitSeconds: 120
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 512Mi}

# Groups whose pods are stopped for a recovery or a restore, such as {broker-a: true}.
stopped: {}
# The point to which the restore Jobs of a stopped group go back: last, or a time such as 2026-12-01T09:14:07.500Z.
restoreTo: last
