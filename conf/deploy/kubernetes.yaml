# Two name servers and a group of three brokers in Kubernetes, each with an identity and a disk of
# its own that outlive its pod. The image raftmq:0.1.1 (conf/deploy/Containerfile) must be where the
# nodes find it; the cluster's domain is taken to be cluster.local.
#   kubectl apply -f conf/deploy/kubernetes.yaml
#   kubectl -n raftmq rollout status statefulset/raftmq-broker
# Clients within the cluster use namesrvAddr of the ConfigMap raftmq-broker; brokers tell them the
# address of the Service raftmq-group. Clients that speak gRPC use
# raftmq-group.raftmq.svc.cluster.local:8081. After a change of a ConfigMap:
# kubectl -n raftmq rollout restart statefulset/NAME, which goes on to the next pod only when the one
# before is ready. A pod that ends again and again with exit code 2 to 8 needs an operator: its last
# line says what to do.
apiVersion: v1
kind: Namespace
metadata: {name: raftmq}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: raftmq-namesrv, namespace: raftmq}
data:
  namesrv.conf: |
    listenPort=9876
    kvConfigPath=/var/lib/raftmq/kvConfig.json
---
# Headless: a broker registers with every name server, so each has a name of its own.
apiVersion: v1
kind: Service
metadata: {name: raftmq-namesrv, namespace: raftmq}
spec:
  clusterIP: None
  selector: {app: raftmq-namesrv}
  ports: [{name: remoting, port: 9876, targetPort: remoting}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: raftmq-namesrv, namespace: raftmq}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: raftmq-namesrv}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: raftmq-namesrv, namespace: raftmq}
spec:
  serviceName: raftmq-namesrv
  replicas: 2
  podManagementPolicy: Parallel
  # Brokers and clients find one that is back before the other goes.
  minReadySeconds: 30
  selector: {matchLabels: {app: raftmq-namesrv}}
  template:
    metadata: {labels: {app: raftmq-namesrv}}
    spec:
      terminationGracePeriodSeconds: 75
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {app: raftmq-namesrv}}
      containers:
        - name: namesrv
          image: raftmq:0.1.1
          args: [namesrv, -c, /etc/raftmq/namesrv.conf]
          ports: [{name: remoting, containerPort: 9876}]
          readinessProbe: {tcpSocket: {port: remoting}, periodSeconds: 2, failureThreshold: 3}
          livenessProbe: {tcpSocket: {port: remoting}, periodSeconds: 10, failureThreshold: 6}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/raftmq, readOnly: true}
            - {name: store, mountPath: /var/lib/raftmq}
      volumes:
        - name: configuration
          configMap: {name: raftmq-namesrv}
  # What operators' tools have set; routes are told anew by the brokers.
  volumeClaimTemplates:
    - metadata: {name: store}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
---
# One file for each member, under its pod's name: that is how a pod learns which member it is. The
# members' names are the full ones, since a pod's own is in its /etc/hosts: it can listen there
# before any name service knows it.
apiVersion: v1
kind: ConfigMap
metadata: {name: raftmq-broker, namespace: raftmq}
data:
  raftmq-broker-0.conf: |
    brokerClusterName=RaftCluster
    brokerName=broker-a
    dLegerGroup=broker-a
    cleanFileForciblyEnable=false
    dLegerPeers=n0-raftmq-broker-0.raftmq-broker.raftmq.svc.cluster.local:40911;n1-raftmq-broker-1.raftmq-broker.raftmq.svc.cluster.local:40911;n2-raftmq-broker-2.raftmq-broker.raftmq.svc.cluster.local:40911
    dLegerSelfId=n0
    raftBootstrapNeedsAll=true
    listenPort=10911
    grpcServerPort=8081
    groupAddress=raftmq-group.raftmq.svc.cluster.local:10911
    queueLockReturnMs=33000
    namesrvAddr=raftmq-namesrv-0.raftmq-namesrv.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq-namesrv.raftmq.svc.cluster.local:9876
    storePathRootDir=/var/lib/raftmq/store
    metricsExporterType=PROM
    metricsPromExporterPort=5557
  raftmq-broker-1.conf: |
    brokerClusterName=RaftCluster
    brokerName=broker-a
    dLegerGroup=broker-a
    cleanFileForciblyEnable=false
    dLegerPeers=n0-raftmq-broker-0.raftmq-broker.raftmq.svc.cluster.local:40911;n1-raftmq-broker-1.raftmq-broker.raftmq.svc.cluster.local:40911;n2-raftmq-broker-2.raftmq-broker.raftmq.svc.cluster.local:40911
    dLegerSelfId=n1
    raftBootstrapNeedsAll=true
    listenPort=10911
    grpcServerPort=8081
    groupAddress=raftmq-group.raftmq.svc.cluster.local:10911
    queueLockReturnMs=33000
    namesrvAddr=raftmq-namesrv-0.raftmq-namesrv.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq-namesrv.raftmq.svc.cluster.local:9876
    storePathRootDir=/var/lib/raftmq/store
    metricsExporterType=PROM
    metricsPromExporterPort=5557
  raftmq-broker-2.conf: |
    brokerClusterName=RaftCluster
    brokerName=broker-a
    dLegerGroup=broker-a
    cleanFileForciblyEnable=false
    dLegerPeers=n0-raftmq-broker-0.raftmq-broker.raftmq.svc.cluster.local:40911;n1-raftmq-broker-1.raftmq-broker.raftmq.svc.cluster.local:40911;n2-raftmq-broker-2.raftmq-broker.raftmq.svc.cluster.local:40911
    dLegerSelfId=n2
    raftBootstrapNeedsAll=true
    listenPort=10911
    grpcServerPort=8081
    groupAddress=raftmq-group.raftmq.svc.cluster.local:10911
    queueLockReturnMs=33000
    namesrvAddr=raftmq-namesrv-0.raftmq-namesrv.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq-namesrv.raftmq.svc.cluster.local:9876
    storePathRootDir=/var/lib/raftmq/store
    metricsExporterType=PROM
    metricsPromExporterPort=5557
  # For a group that grows to five.
  raftmq-broker-3.conf: |
    brokerClusterName=RaftCluster
    brokerName=broker-a
    dLegerGroup=broker-a
    cleanFileForciblyEnable=false
    dLegerPeers=n0-raftmq-broker-0.raftmq-broker.raftmq.svc.cluster.local:40911;n1-raftmq-broker-1.raftmq-broker.raftmq.svc.cluster.local:40911;n2-raftmq-broker-2.raftmq-broker.raftmq.svc.cluster.local:40911;n3-raftmq-broker-3.raftmq-broker.raftmq.svc.cluster.local:40911
    dLegerSelfId=n3
    raftBootstrapNeedsAll=true
    raftJoinsGroup=true
    listenPort=10911
    grpcServerPort=8081
    groupAddress=raftmq-group.raftmq.svc.cluster.local:10911
    queueLockReturnMs=33000
    namesrvAddr=raftmq-namesrv-0.raftmq-namesrv.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq-namesrv.raftmq.svc.cluster.local:9876
    storePathRootDir=/var/lib/raftmq/store
    metricsExporterType=PROM
    metricsPromExporterPort=5557
  raftmq-broker-4.conf: |
    brokerClusterName=RaftCluster
    brokerName=broker-a
    dLegerGroup=broker-a
    cleanFileForciblyEnable=false
    dLegerPeers=n0-raftmq-broker-0.raftmq-broker.raftmq.svc.cluster.local:40911;n1-raftmq-broker-1.raftmq-broker.raftmq.svc.cluster.local:40911;n2-raftmq-broker-2.raftmq-broker.raftmq.svc.cluster.local:40911;n4-raftmq-broker-4.raftmq-broker.raftmq.svc.cluster.local:40911
    dLegerSelfId=n4
    raftBootstrapNeedsAll=true
    raftJoinsGroup=true
    listenPort=10911
    grpcServerPort=8081
    groupAddress=raftmq-group.raftmq.svc.cluster.local:10911
    queueLockReturnMs=33000
    namesrvAddr=raftmq-namesrv-0.raftmq-namesrv.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq-namesrv.raftmq.svc.cluster.local:9876
    storePathRootDir=/var/lib/raftmq/store
    metricsExporterType=PROM
    metricsPromExporterPort=5557
---
# The group's one address, for clients. It leads to ready members only, and each forwards to the leader.
apiVersion: v1
kind: Service
metadata: {name: raftmq-group, namespace: raftmq}
spec:
  selector: {app: raftmq-broker}
  ports:
    - {name: remoting, port: 10911, targetPort: remoting}
    - {name: vip, port: 10909, targetPort: vip}
    - {name: grpc, port: 8081, targetPort: grpc}
---
# The members' own names, for each other and for Prometheus.
apiVersion: v1
kind: Service
metadata: {name: raftmq-broker, namespace: raftmq}
spec:
  clusterIP: None
  # None is ready before a majority is: members must find each other all the same.
  publishNotReadyAddresses: true
  selector: {app: raftmq-broker}
  ports:
    - {name: raft, port: 40911, targetPort: raft}
    - {name: metrics, port: 5557, targetPort: metrics}
---
# Two of three are a majority; a drain that took two at once would stop the group.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: raftmq-broker, namespace: raftmq}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: raftmq-broker}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: raftmq-broker, namespace: raftmq}
spec:
  serviceName: raftmq-broker
  # Raise this number before addMember, and lower it after removeMember (docs/operate/members.md).
  replicas: 3
  # One after the other would never begin: the first is ready only when there is a majority.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  # Time to fetch what it missed, before the next one goes.
  minReadySeconds: 30
  selector: {matchLabels: {app: raftmq-broker}}
  template:
    metadata: {labels: {app: raftmq-broker}}
    spec:
      # An orderly stop hands over leadership, and serves clients until they have a new route.
      terminationGracePeriodSeconds: 90
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {app: raftmq-broker}}
      containers:
        - name: broker
          image: raftmq:0.1.1
          args: [broker, -c, /etc/raftmq/$(POD_NAME).conf]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports:
            - {name: remoting, containerPort: 10911}
            - {name: vip, containerPort: 10909}
            - {name: grpc, containerPort: 8081}
            - {name: raft, containerPort: 40911}
            - {name: metrics, containerPort: 5557}
          readinessProbe:
            httpGet: {path: /ready, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # Answered from the first moment of a start on, also while a long log is read. A slow disk
          # is no reason to kill.
          livenessProbe:
            httpGet: {path: /live, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 4Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/raftmq, readOnly: true}
            - {name: store, mountPath: /var/lib/raftmq}
      volumes:
        - name: configuration
          configMap: {name: raftmq-broker}
  volumeClaimTemplates:
    - metadata: {name: store}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 100Gi}}
