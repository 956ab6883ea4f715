# A name server and a group of three brokers on one machine, each in a container (Docker Compose
# 2.23.1 or later, for `content`).
#   docker compose -f conf/deploy/compose.yaml up --build --wait
#   docker compose -f conf/deploy/compose.yaml exec namesrv raftmq admin clusterList -n 127.0.0.1:9876
# Clients are told the containers' own addresses: on Linux this machine reaches them (name server
# 127.0.0.1:9876), elsewhere run clients in the network raftmq_default (name server namesrv:9876).
# Clients that speak gRPC work from any machine: 127.0.0.1:8081, 8082 and 8083 are the three brokers.

name: raftmq

x-broker: &broker
  image: raftmq:0.1.0
  depends_on:
    namesrv: {condition: service_healthy}
  # Some exit codes (2 to 8) are not cured by another start: it is not tried for ever.
  restart: on-failure:5
  # An orderly stop hands over leadership, and serves clients until they have a new route.
  stop_grace_period: 90s
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits: {nofile: 65536}
  healthcheck:
    # Healthy is a member that takes its part in the group and knows who leads.
    test:
      - CMD
      - bash
      - -c
      - >-
        exec 3<>/dev/tcp/127.0.0.1/5557 && printf 'GET /ready HTTP/1.0\r\n\r\n' >&3
        && read -r version status rest <&3 && [ "$$status" = 200 ]
    interval: 5s
    timeout: 5s
    retries: 3
    start_period: 60s
    start_interval: 1s

services:
  namesrv:
    image: raftmq:0.1.0
    build: {context: ../.., dockerfile: conf/deploy/Containerfile}
    command: [namesrv, -c, /etc/raftmq/namesrv.conf]
    configs: [{source: namesrv, target: /etc/raftmq/namesrv.conf}]
    volumes: ["namesrv:/var/lib/raftmq"]
    ports: ["9876:9876"]
    restart: on-failure:5
    stop_grace_period: 75s
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    healthcheck:
      test: [CMD, raftmq, admin, clusterList, -n, "127.0.0.1:9876"]
      interval: 5s
      timeout: 5s
      retries: 3
      start_period: 30s
      start_interval: 1s

  broker-0:
    <<: *broker
    # Under this name the other members find it, at once also it itself.
    hostname: broker-0
    command: [broker, -c, /etc/raftmq/broker.conf]
    configs: [{source: broker-0, target: /etc/raftmq/broker.conf}]
    volumes: ["broker-0:/var/lib/raftmq"]
    ports: ["8081:8081"]

  broker-1:
    <<: *broker
    hostname: broker-1
    command: [broker, -c, /etc/raftmq/broker.conf]
    configs: [{source: broker-1, target: /etc/raftmq/broker.conf}]
    volumes: ["broker-1:/var/lib/raftmq"]
    ports: ["8082:8081"]

  broker-2:
    <<: *broker
    hostname: broker-2
    command: [broker, -c, /etc/raftmq/broker.conf]
    configs: [{source: broker-2, target: /etc/raftmq/broker.conf}]
    volumes: ["broker-2:/var/lib/raftmq"]
    ports: ["8083:8081"]

  # With `--profile five` these two start too, and wait for addMember (docs/members.md).
  broker-3:
    <<: *broker
    profiles: [five]
    hostname: broker-3
    command: [broker, -c, /etc/raftmq/broker.conf]
    configs: [{source: broker-3, target: /etc/raftmq/broker.conf}]
    volumes: ["broker-3:/var/lib/raftmq"]
    ports: ["8084:8081"]

  broker-4:
    <<: *broker
    profiles: [five]
    hostname: broker-4
    command: [broker, -c, /etc/raftmq/broker.conf]
    configs: [{source: broker-4, target: /etc/raftmq/broker.conf}]
    volumes: ["broker-4:/var/lib/raftmq"]
    ports: ["8085:8081"]

volumes:
  namesrv:
  broker-0:
  broker-1:
  broker-2:
  broker-3:
  broker-4:

configs:
  namesrv:
    content: |
      listenPort=9876
      kvConfigPath=/var/lib/raftmq/kvConfig.json
  broker-0:
    content: |
      brokerClusterName=RaftCluster
      brokerName=broker-a
      dLegerGroup=broker-a
      dLegerPeers=n0-broker-0:40911;n1-broker-1:40911;n2-broker-2:40911
      dLegerSelfId=n0
      listenPort=10911
      grpcServerPort=8081
      namesrvAddr=namesrv:9876
      storePathRootDir=/var/lib/raftmq/store
      metricsExporterType=PROM
      metricsPromExporterPort=5557
  broker-1:
    content: |
      brokerClusterName=RaftCluster
      brokerName=broker-a
      dLegerGroup=broker-a
      dLegerPeers=n0-broker-0:40911;n1-broker-1:40911;n2-broker-2:40911
      dLegerSelfId=n1
      listenPort=10911
      grpcServerPort=8081
      namesrvAddr=namesrv:9876
      storePathRootDir=/var/lib/raftmq/store
      metricsExporterType=PROM
      metricsPromExporterPort=5557
  broker-2:
    content: |
      brokerClusterName=RaftCluster
      brokerName=broker-a
      dLegerGroup=broker-a
      dLegerPeers=n0-broker-0:40911;n1-broker-1:40911;n2-broker-2:40911
      dLegerSelfId=n2
      listenPort=10911
      grpcServerPort=8081
      namesrvAddr=namesrv:9876
      storePathRootDir=/var/lib/raftmq/store
      metricsExporterType=PROM
      metricsPromExporterPort=5557
  broker-3:
    content: |
      brokerClusterName=RaftCluster
      brokerName=broker-a
      dLegerGroup=broker-a
      dLegerPeers=n0-broker-0:40911;n1-broker-1:40911;n2-broker-2:40911;n3-broker-3:40911
      dLegerSelfId=n3
      raftJoinsGroup=true
      listenPort=10911
      grpcServerPort=8081
      namesrvAddr=namesrv:9876
      storePathRootDir=/var/lib/raftmq/store
      metricsExporterType=PROM
      metricsPromExporterPort=5557
  broker-4:
    content: |
      brokerClusterName=RaftCluster
      brokerName=broker-a
      dLegerGroup=broker-a
      dLegerPeers=n0-broker-0:40911;n1-broker-1:40911;n2-broker-2:40911;n4-broker-4:40911
      dLegerSelfId=n4
      raftJoinsGroup=true
      listenPort=10911
      grpcServerPort=8081
      namesrvAddr=namesrv:9876
      storePathRootDir=/var/lib/raftmq/store
      metricsExporterType=PROM
      metricsPromExporterPort=5557
