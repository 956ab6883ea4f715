# A name server, a group of three brokers and a balancer on one machine, each in a container (Docker
# Compose 2.23.1 or later, for `content`).
#   docker compose -f conf/deploy/compose.yaml up --build --wait
#   docker compose -f conf/deploy/compose.yaml exec broker-0 raftmq admin doctor
# Clients use the name server 127.0.0.1:9876, or 127.0.0.1:8081 if they speak gRPC. For clients on
# other machines or in containers, set RAFTMQ_ADDRESS to an IPv4 address of this machine. Then every
# private address may do everything, until you switch accounts on (docs/deploy/security.md).

name: raftmq

x-broker: &broker
  image: raftmq:0.1.2
  # For raftmq admin.
  environment: [NAMESRV_ADDR=namesrv:9876]
  depends_on:
    namesrv: {condition: service_healthy}
  # `on-failure` would not start it after a reboot. A container that ends again and again with exit
  # code 2 to 8 needs an operator: its last line says what to do.
  restart: unless-stopped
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
    image: raftmq:0.1.2
    build: {context: ../.., dockerfile: conf/deploy/Containerfile}
    command: [namesrv, -c, /etc/raftmq/namesrv.conf]
    configs: [{source: namesrv, target: /etc/raftmq/namesrv.conf}]
    volumes: ["namesrv:/var/lib/raftmq"]
    ports: ["${RAFTMQ_ADDRESS:-127.0.0.1}:9876:9876"]
    restart: unless-stopped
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

  broker-1:
    <<: *broker
    hostname: broker-1
    command: [broker, -c, /etc/raftmq/broker.conf]
    configs: [{source: broker-1, target: /etc/raftmq/broker.conf}]
    volumes: ["broker-1:/var/lib/raftmq"]

  broker-2:
    <<: *broker
    hostname: broker-2
    command: [broker, -c, /etc/raftmq/broker.conf]
    configs: [{source: broker-2, target: /etc/raftmq/broker.conf}]
    volumes: ["broker-2:/var/lib/raftmq"]

  # With `--profile five` these two start too, and wait for addMember (docs/operate/members.md).
  broker-3:
    <<: *broker
    profiles: [five]
    hostname: broker-3
    command: [broker, -c, /etc/raftmq/broker.conf]
    configs: [{source: broker-3, target: /etc/raftmq/broker.conf}]
    volumes: ["broker-3:/var/lib/raftmq"]

  broker-4:
    <<: *broker
    profiles: [five]
    hostname: broker-4
    command: [broker, -c, /etc/raftmq/broker.conf]
    configs: [{source: broker-4, target: /etc/raftmq/broker.conf}]
    volumes: ["broker-4:/var/lib/raftmq"]

  # The group's one address. It stays the same in a failover, so no client waits for a new route.
  balancer:
    image: docker.io/library/haproxy:3.2
    configs: [{source: balancer, target: /usr/local/etc/haproxy/haproxy.cfg}]
    ports:
      - "${RAFTMQ_ADDRESS:-127.0.0.1}:10911:10911"
      - "${RAFTMQ_ADDRESS:-127.0.0.1}:10909:10909"
      - "${RAFTMQ_ADDRESS:-127.0.0.1}:8081:8081"
    restart: unless-stopped
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    ulimits: {nofile: 65536}

volumes:
  namesrv:
  broker-0:
  broker-1:
  broker-2:
  broker-3:
  broker-4:

configs:
  balancer:
    content: |
      global
          log stdout format short daemon notice
      # A container may come back with another address, and has none while it is stopped.
      resolvers docker
          parse-resolv-conf
      defaults
          mode tcp
          log global
          default-server resolvers docker resolve-prefer ipv4 init-addr none
          default-server inter 250ms fastinter 50ms downinter 250ms fall 3 rise 1
          timeout check 1s
          timeout connect 300ms
          # Members close idle connections themselves.
          timeout client 28h
          timeout server 28h
      backend leader
          option httpchk GET /leader
          server n0 broker-0 check port 5557
          server n1 broker-1 check port 5557
          server n2 broker-2 check port 5557
          server n3 broker-3 check port 5557
          server n4 broker-4 check port 5557
      listen group
          bind :10911
          bind :10909
          bind :8081
          # A new connection goes to the leader, or else to any ready member, which forwards.
          use-server n0 if { srv_is_up(leader/n0) }
          use-server n1 if { srv_is_up(leader/n1) }
          use-server n2 if { srv_is_up(leader/n2) }
          use-server n3 if { srv_is_up(leader/n3) }
          use-server n4 if { srv_is_up(leader/n4) }
          balance roundrobin
          option redispatch 1
          option httpchk GET /ready
          option nolinger
          # Without the PROXY header, members would take every client for this trusted container.
          default-server send-proxy-v2 on-marked-down shutdown-sessions
          # Without a port, a connection goes to the one that the client used.
          server n0 broker-0 check port 5557
          server n1 broker-1 check port 5557
          server n2 broker-2 check port 5557
          server n3 broker-3 check port 5557
          server n4 broker-4 check port 5557
  namesrv:
    content: |
      listenPort=9876
      kvConfigPath=/var/lib/raftmq/kvConfig.json
  broker-0:
    content: |
      brokerClusterName=RaftCluster
      brokerName=broker-a
      dLegerGroup=broker-a
      cleanFileForciblyEnable=false
      dLegerPeers=n0-broker-0:40911;n1-broker-1:40911;n2-broker-2:40911
      dLegerSelfId=n0
      raftBootstrapNeedsAll=true
      listenPort=10911
      grpcServerPort=8081
      groupAddress=${RAFTMQ_ADDRESS:-127.0.0.1}:10911
      queueLockReturnMs=33000
      groupAddressOnly=true
      groupAddressCheckEnable=false
      proxyProtocolAddresses=10.0.0.0/8;172.16.0.0/12;192.168.0.0/16
      namesrvAddr=namesrv:9876
      storePathRootDir=/var/lib/raftmq/store
      metricsExporterType=PROM
      metricsPromExporterPort=5557
  broker-1:
    content: |
      brokerClusterName=RaftCluster
      brokerName=broker-a
      dLegerGroup=broker-a
      cleanFileForciblyEnable=false
      dLegerPeers=n0-broker-0:40911;n1-broker-1:40911;n2-broker-2:40911
      dLegerSelfId=n1
      raftBootstrapNeedsAll=true
      listenPort=10911
      grpcServerPort=8081
      groupAddress=${RAFTMQ_ADDRESS:-127.0.0.1}:10911
      queueLockReturnMs=33000
      groupAddressOnly=true
      groupAddressCheckEnable=false
      proxyProtocolAddresses=10.0.0.0/8;172.16.0.0/12;192.168.0.0/16
      namesrvAddr=namesrv:9876
      storePathRootDir=/var/lib/raftmq/store
      metricsExporterType=PROM
      metricsPromExporterPort=5557
  broker-2:
    content: |
      brokerClusterName=RaftCluster
      brokerName=broker-a
      dLegerGroup=broker-a
      cleanFileForciblyEnable=false
      dLegerPeers=n0-broker-0:40911;n1-broker-1:40911;n2-broker-2:40911
      dLegerSelfId=n2
      raftBootstrapNeedsAll=true
      listenPort=10911
      grpcServerPort=8081
      groupAddress=${RAFTMQ_ADDRESS:-127.0.0.1}:10911
      queueLockReturnMs=33000
      groupAddressOnly=true
      groupAddressCheckEnable=false
      proxyProtocolAddresses=10.0.0.0/8;172.16.0.0/12;192.168.0.0/16
      namesrvAddr=namesrv:9876
      storePathRootDir=/var/lib/raftmq/store
      metricsExporterType=PROM
      metricsPromExporterPort=5557
  broker-3:
    content: |
      brokerClusterName=RaftCluster
      brokerName=broker-a
      dLegerGroup=broker-a
      cleanFileForciblyEnable=false
      dLegerPeers=n0-broker-0:40911;n1-broker-1:40911;n2-broker-2:40911;n3-broker-3:40911
      dLegerSelfId=n3
      raftBootstrapNeedsAll=true
      raftJoinsGroup=true
      listenPort=10911
      grpcServerPort=8081
      groupAddress=${RAFTMQ_ADDRESS:-127.0.0.1}:10911
      queueLockReturnMs=33000
      groupAddressOnly=true
      groupAddressCheckEnable=false
      proxyProtocolAddresses=10.0.0.0/8;172.16.0.0/12;192.168.0.0/16
      namesrvAddr=namesrv:9876
      storePathRootDir=/var/lib/raftmq/store
      metricsExporterType=PROM
      metricsPromExporterPort=5557
  broker-4:
    content: |
      brokerClusterName=RaftCluster
      brokerName=broker-a
      dLegerGroup=broker-a
      cleanFileForciblyEnable=false
      dLegerPeers=n0-broker-0:40911;n1-broker-1:40911;n2-broker-2:40911;n4-broker-4:40911
      dLegerSelfId=n4
      raftBootstrapNeedsAll=true
      raftJoinsGroup=true
      listenPort=10911
      grpcServerPort=8081
      groupAddress=${RAFTMQ_ADDRESS:-127.0.0.1}:10911
      queueLockReturnMs=33000
      groupAddressOnly=true
      groupAddressCheckEnable=false
      proxyProtocolAddresses=10.0.0.0/8;172.16.0.0/12;192.168.0.0/16
      namesrvAddr=namesrv:9876
      storePathRootDir=/var/lib/raftmq/store
      metricsExporterType=PROM
      metricsPromExporterPort=5557
