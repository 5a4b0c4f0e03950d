package main

import "testing"

func TestKafkaClients(t *testing.T) {
	var total counts
	for seed := *firstSeed; seed < *firstSeed+uint64(runs(1, 6)); seed++ {
		o := simulate(seed, options{nodes: 3, kafka: true})
		if total.add(&o.counts); o.failed != nil {
			t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -kafka -nodes 3 -seed %d -v", o.trace,
				o.failed, seed)
		}
	}
	if total.kafkaAcks == 0 || total.kafkaCommits == 0 {
		t.Errorf("the Kafka clients had %d batches and %d commits acknowledged, want some of each",
			total.kafkaAcks, total.kafkaCommits)
	}
}
