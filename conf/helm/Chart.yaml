apiVersion: v2
name: raftmq
description: A message broker that speaks RocketMQ's protocols, with a Raft log as its CommitLog
type: application
version: 0.2.0
appVersion: 0.1.2
kubeVersion: ">=1.27.0-0"
keywords: [messaging, raft, rocketmq]
