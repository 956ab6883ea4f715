# Accounts, TLS, encryption, an archive, members in different zones, and monitoring by the Prometheus Operator.
# Set your image and your bucket, and make the two Secrets as docs/deploy/kubernetes.md says.

spread: zones

broker:
  resources:
    requests: {cpu: "2", memory: 4Gi}
    limits: {memory: 4Gi}

accounts: {secretName: raftmq}
tls: {secretName: raftmq, cert: server.crt, key: server.key, ca: authority.crt}
memberTls: {secretName: raftmq, cert: member.crt, key: member.key, ca: members-authority.crt}
encryption: {secretName: raftmq}

archive:
  s3: {bucket: raftmq/production, secretName: raftmq-s3}

console: {enabled: true}
serviceMonitor: {enabled: true}
prometheusRule: {enabled: true}
networkPolicy: {enabled: true}
