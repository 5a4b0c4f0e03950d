apiVersion: v2
name: pulsemq
description: Durable message broker with streams and work queues
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.27.0-0"
