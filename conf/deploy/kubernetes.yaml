# Two name servers and a group of three members, without Helm. conf/helm/generate writes this file from the chart with
# its default values. The image (conf/deploy/Containerfile) must be where the nodes find it.
#   kubectl create namespace raftmq
#   kubectl apply -f conf/deploy/kubernetes.yaml
# It has no accounts. Its NetworkPolicy admits only clients in the namespace raftmq. For clients elsewhere, list them in
# the chart's networkPolicy.clients before you apply it to a running cluster.
# For five members or any other change, render your own file: see docs/deploy/kubernetes.md.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raftmq-namesrv
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  podSelector: {matchLabels: {app: raftmq-namesrv}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: remoting}]
      from:
        - podSelector: {}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raftmq-broker
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  podSelector: {matchLabels: {app: raftmq-broker}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: raft}]
      from: [{podSelector: {matchLabels: {app: raftmq-broker}}}]
    - ports: [{port: grpc}, {port: remoting}, {port: vip}]
      from:
        - podSelector: {}
    - ports: [{port: metrics}]
      from:
        - podSelector: {}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftmq-broker
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: raftmq-broker}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftmq-namesrv
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: raftmq-namesrv}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: raftmq-groups
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
data:
  broker-a.conf: |
    dLegerPeers=n0-raftmq-broker-0:40911;n1-raftmq-broker-1:40911;n2-raftmq-broker-2:40911
    brokerClusterName=RaftCluster
    brokerName=broker-a
    dLegerGroup=broker-a
    namesrvAddr=raftmq-namesrv-0.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq.svc.cluster.local:9876
    storePathRootDir=/var/lib/raftmq/store
    listenPort=10911
    grpcServerPort=8081
    mqttPort=0
    amqpPort=0
    metricsExporterType=PROM
    metricsPromExporterPort=5557
    cleanFileForciblyEnable=false
    groupAddress=raftmq-group.raftmq.svc.cluster.local:10911
    groupAddressOnly=true
    grpcInternalHosts=raftmq-group;raftmq-group.raftmq;raftmq-group.raftmq.svc;raftmq-group.raftmq.svc.cluster.local
    queueLockReturnMs=33000
    raftBootstrapNeedsAll=true
    trustedNetworks=0.0.0.0/0,::/0
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: raftmq-namesrv
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
data:
  namesrv.conf: |
    listenPort=9876
    kvConfigPath=/var/lib/raftmq/kvConfig.json
    trustedNetworks=0.0.0.0/0,::/0
  chart-version: "0.2.0"
---
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app: raftmq-broker
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: raftmq-broker}
  ports:
    - {name: metrics, port: 5557, targetPort: metrics}
    - {name: raft, port: 40911, targetPort: raft}
---
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker-0
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: raftmq-broker-0}
  ports:
    - {name: grpc, port: 8081, targetPort: grpc}
    - {name: raft, port: 40911, targetPort: raft}
    - {name: remoting, port: 10911, targetPort: remoting}
---
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker-1
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: raftmq-broker-1}
  ports:
    - {name: grpc, port: 8081, targetPort: grpc}
    - {name: raft, port: 40911, targetPort: raft}
    - {name: remoting, port: 10911, targetPort: remoting}
---
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker-2
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: raftmq-broker-2}
  ports:
    - {name: grpc, port: 8081, targetPort: grpc}
    - {name: raft, port: 40911, targetPort: raft}
    - {name: remoting, port: 10911, targetPort: remoting}
---
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker-3
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: raftmq-broker-3}
  ports:
    - {name: grpc, port: 8081, targetPort: grpc}
    - {name: raft, port: 40911, targetPort: raft}
    - {name: remoting, port: 10911, targetPort: remoting}
---
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker-4
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: raftmq-broker-4}
  ports:
    - {name: grpc, port: 8081, targetPort: grpc}
    - {name: raft, port: 40911, targetPort: raft}
    - {name: remoting, port: 10911, targetPort: remoting}
---
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker-5
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: raftmq-broker-5}
  ports:
    - {name: grpc, port: 8081, targetPort: grpc}
    - {name: raft, port: 40911, targetPort: raft}
    - {name: remoting, port: 10911, targetPort: remoting}
---
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker-6
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: raftmq-broker-6}
  ports:
    - {name: grpc, port: 8081, targetPort: grpc}
    - {name: raft, port: 40911, targetPort: raft}
    - {name: remoting, port: 10911, targetPort: remoting}
---
apiVersion: v1
kind: Service
metadata:
  name: raftmq-group
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  selector: {app: raftmq-broker}
  ports:
    - {name: grpc, port: 8081, targetPort: grpc}
    - {name: remoting, port: 10911, targetPort: remoting}
    - {name: vip, port: 10909, targetPort: vip}
---
apiVersion: v1
kind: Service
metadata:
  name: raftmq-namesrv
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app: raftmq-namesrv
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: raftmq-namesrv}
  ports:
    - {name: remoting, port: 9876, targetPort: remoting}
---
apiVersion: v1
kind: Service
metadata:
  name: raftmq-namesrv-0
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: raftmq-namesrv-0}
  ports:
    - {name: remoting, port: 9876, targetPort: remoting}
---
apiVersion: v1
kind: Service
metadata:
  name: raftmq-namesrv-1
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: raftmq-namesrv-1}
  ports:
    - {name: remoting, port: 9876, targetPort: remoting}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftmq-broker
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  serviceName: raftmq-broker
  replicas: 3
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: 5
  selector: {matchLabels: {app: raftmq-broker}}
  template:
    metadata:
      labels:
        app: raftmq-broker
        app.kubernetes.io/name: raftmq
        app.kubernetes.io/instance: "raftmq"
      annotations:
        checksum/config: a4339b14db0c3c0117e1045861dea513eb144c14d959789449e33a454bd0db06
    spec:
      terminationGracePeriodSeconds: 90
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {app: raftmq-broker}}
      containers:
        - name: broker
          args:
            - broker
            - -c
            - /etc/raftmq/broker-a.conf
            - brokerIP1=$(POD_NAME).raftmq.svc.cluster.local
          ports:
            - {name: grpc, containerPort: 8081}
            - {name: metrics, containerPort: 5557}
            - {name: raft, containerPort: 40911}
            - {name: remoting, containerPort: 10911}
            - {name: vip, containerPort: 10909}
          readinessProbe:
            httpGet: {path: /ready, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          livenessProbe:
            httpGet: {path: /live, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: "1"
              memory: 1Gi
          image: "raftmq:0.1.2"
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESRV_ADDR
              value: raftmq-namesrv-0.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq.svc.cluster.local:9876
          volumeMounts:
            - {name: configuration, mountPath: /etc/raftmq, readOnly: true}
            - {name: store, mountPath: /var/lib/raftmq}
      volumes:
        - name: configuration
          configMap: {name: raftmq-groups}
  volumeClaimTemplates:
    - metadata: {name: store}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 100Gi}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftmq-namesrv
  namespace: "raftmq"
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
spec:
  serviceName: raftmq-namesrv
  replicas: 2
  podManagementPolicy: Parallel
  minReadySeconds: 30
  selector: {matchLabels: {app: raftmq-namesrv}}
  template:
    metadata:
      labels:
        app: raftmq-namesrv
        app.kubernetes.io/name: raftmq
        app.kubernetes.io/instance: "raftmq"
      annotations:
        checksum/config: 1bb46a6bf66ae2218ca567fb0ace7dfd192af0efa07602c2ecd05e105e7d7e22
    spec:
      terminationGracePeriodSeconds: 75
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {app: raftmq-namesrv}}
      containers:
        - name: namesrv
          args: [namesrv, -c, /etc/raftmq/namesrv.conf]
          ports: [{name: remoting, containerPort: 9876}]
          readinessProbe: {tcpSocket: {port: remoting}, periodSeconds: 2, failureThreshold: 3}
          livenessProbe: {tcpSocket: {port: remoting}, periodSeconds: 10, failureThreshold: 6}
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 100m
              memory: 128Mi
          image: "raftmq:0.1.2"
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESRV_ADDR
              value: raftmq-namesrv-0.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq.svc.cluster.local:9876
          volumeMounts:
            - {name: configuration, mountPath: /etc/raftmq, readOnly: true}
            - {name: store, mountPath: /var/lib/raftmq}
      volumes:
        - name: configuration
          configMap: {name: raftmq-namesrv}
  volumeClaimTemplates:
    - metadata: {name: store}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
