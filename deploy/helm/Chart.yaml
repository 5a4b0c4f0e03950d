apiVersion: v2
name: pulsemq
description: Durable message broker with streams and work queues
version: 0.10.0
appVersion: 0.10.0
kubeVersion: ">=1.27.0-0"
