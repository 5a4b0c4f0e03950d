package main

import (
	"github.com/pulsemq/pulsemq/bench/ceiling"
	"github.com/pulsemq/pulsemq/bench/peers/nats"
)

// Contestant is a broker with one configuration.
type Contestant struct {
	Key string // used in -peers and in thresholds
	// Contestants with the same name differ in their partition count. The best result counts.
	Name       string
	Partitions int // or streams
	Make       func() Peer
}

// peerKeys are the keys of all contestants, starting with PulseMQ.
var peerKeys = []string{"none", "batch", "sync", "iggy", "kafka", "kafka-flush", "nats",
	"nats-always", "nats-fast", "disk", "disk-sync", "echo"}

// contestants returns the contestants with the given keys, once per partition count.
func (s Settings) contestants(nodes int, partitions []int, keys ...string) (all []Contestant) {
	for _, n := range partitions {
		for _, key := range keys {
			name, _ := s.peer(key, nodes, n)
			all = append(all, Contestant{Key: key, Name: name, Partitions: n, Make: func() Peer {
				_, p := s.peer(key, nodes, n)
				return p
			}})
		}
	}
	return all
}

func (s Settings) peer(key string, nodes, streams int) (name string, _ Peer) {
	switch key {
	case "none", "batch", "sync":
		return "PulseMQ, " + key,
			&pulsemq{programs: s.Programs, set: s.Set, durability: key, nodes: nodes,
				spare: s.spareDir()}
	case "iggy":
		return "Apache Iggy, unsynced", &iggy{programs: s.Iggy}
	case "kafka":
		return "Apache Kafka, default settings", &apacheKafka{jvms: s.Kafka}
	case "kafka-flush":
		return "Apache Kafka, flush.messages=1", &apacheKafka{jvms: s.Kafka, flushMessages: 1}
	case "nats":
		return "NATS JetStream, default settings",
			&jetstream{sync: nats.SyncDefault, streams: streams, nodes: nodes}
	case "nats-always":
		return "NATS JetStream, sync_interval: always",
			&jetstream{sync: nats.SyncAlways, streams: streams, nodes: nodes}
	case "nats-fast":
		return "NATS JetStream, fast batch publish, default settings",
			&jetstream{sync: nats.SyncDefault, streams: streams, nodes: nodes, fast: true}
	case "disk":
		return "the disk, direct writes", &disk{operation: ceiling.Write}
	case "disk-sync":
		return "the disk, writes with fdatasync", &disk{operation: ceiling.WriteSync}
	case "echo":
		return "no-op server", &echo{programs: s.Programs}
	}
	panic("unknown contestant " + key)
}
