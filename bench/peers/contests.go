package main

import (
	"fmt"
	"slices"
)

const (
	recordBytes = 256

	// With segments of 1 GiB, which iggy-bench cannot change, a long run keeps 8 to 12 GiB.
	sustainedPartitions = 4
	sustainedRetention  = 2 << 30
)

// contests returns all contests.
func contests(s Settings) []Contest {
	single := func(partitions int, keys ...string) []Contestant {
		return s.contestants(1, []int{partitions}, keys...)
	}
	brokers := func(partitions int, more ...string) []Contestant {
		return single(partitions, slices.Concat(
			[]string{"none", "batch", "sync", "iggy", "kafka", "kafka-flush"}, more)...)
	}
	shape := func(batch, connections, inFlight int) Workload {
		return Workload{RecordBytes: recordBytes, BatchRecords: batch, Connections: connections,
			InFlight: inFlight, Duration: s.Duration}
	}
	one := func(n int, contestants []Contestant, floors ...Floor) Contest {
		return Contest{fmt.Sprint("one-", n),
			fmt.Sprintf("256 B single messages, %d x 1 in flight", n), shape(1, n, 1),
			contestants, floors}
	}
	burst, sustained := shape(1000, 8, 1), shape(1000, 8, 1)
	burst.Duration, burst.Records = 0, int64(s.Burst)/recordBytes
	sustained.Duration, sustained.RetentionBytes = s.Sustained, sustainedRetention

	const pipelined = "256 B single messages, 64 connections x 32 in flight, "
	const batches = "256 B messages in batches of 1000, 8 x 1 in flight, "
	iggyP50, batchP99 := Floor{"none", "iggy", p50Times, 1}, Floor{"batch", "sync", p99Times, 1}
	return []Contest{
		{"singles", pipelined + "each acknowledged", shape(1, 64, 32),
			append(single(partitions, "sync", "echo"),
				s.contestants(1, s.Streams, "nats-always", "nats")...),
			[]Floor{{"sync", "nats-always", rateTimes, 100}, {"sync", "nats", rateTimes, 5},
				{"sync", "echo", rateTimes, 0.5}, {"sync", "sync", p999Millis, 10}}},
		{"batches",
			"256 B messages in batches: 1000 per batch for PulseMQ, the client's default for others",
			shape(1000, 8, 8),
			append(single(partitions, "sync"), s.contestants(1, s.Streams, "nats-fast")...),
			[]Floor{{"sync", "nats-fast", rateTimes, 15}}},
		// Both brokers replicate each partition separately, so both get the same partition counts.
		{"cluster", pipelined + "three replicas on three nodes", shape(1, 64, 32),
			s.contestants(3, s.Streams, "sync", "batch", "nats-always", "nats"),
			[]Floor{{"sync", "nats-always", rateTimes, 30}, {"sync", "nats", rateTimes, 3}}},
		one(1, brokers(1, "disk-sync"), iggyP50, Floor{"sync", "disk-sync", p50Above, 0.06}),
		one(2, brokers(2), iggyP50),
		one(4, brokers(4), iggyP50),
		one(64, brokers(64), Floor{"none", "iggy", rateTimes, 1.5},
			Floor{"sync", "iggy", rateTimes, 1}, batchP99),
		{"burst", batches + fmt.Sprintf("%.3g GB", float64(s.Burst)/1e9), burst, brokers(8),
			[]Floor{{"none", "iggy", rateTimes, 1.3}, batchP99}},
		{"sustained", batches + "for " + s.Sustained.String(), sustained,
			brokers(sustainedPartitions, "disk", "disk-sync"),
			[]Floor{{"none", "disk", rateTimes, 0.95}, {"sync", "disk-sync", rateTimes, 0.95},
				batchP99}},
		{"clients", "256 B messages, one producer, each broker's own client with default settings",
			shape(0, 1, 0), single(4, "none", "batch", "sync", "kafka", "kafka-flush"),
			[]Floor{{"none", "kafka", rateTimes, 3}, {"sync", "kafka-flush", rateTimes, 5}}},
	}
}
