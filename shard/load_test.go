package shard_test

import (
	"math"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestBusyTimeIsDividedAmongPartitionsByTheirWork(t *testing.T) {
	n := shardtest.New(t, 1)
	partitions, m := n.Create("t", 8).Partitions, n.Machines[0]
	n.SlowCPU() // each sample takes several turns
	producer := int64(0)
	for range 40 {
		for number, p := range partitions {
			for range number {
				producer++
				produceAs(n, p.ID, producer, 0)
			}
		}
		m.BusyNanos += int64(560 * time.Millisecond)
		n.Clock.Advance(time.Second)
		n.RunUntilIdle()
	}
	s := m.Snapshot()
	if math.Abs(s.Load-0.56) > 0.02 || len(s.Busiest) != 5 {
		t.Fatalf("got a load of %.3f and %d busiest partitions, want 0.56 and 5", s.Load, len(s.Busiest))
	}
	for i, got := range s.Busiest {
		number := 7 - i
		if want := 0.02 * float64(number); got.Partition != partitions[number].ID || got.Topic != "t" ||
			int(got.Number) != number || !got.Leader || math.Abs(got.Load-want) > 0.01 {
			t.Errorf("got %+v, want the leader of partition %d with a load of %.2f", got, number, want)
		}
	}

	for range 60 {
		n.Clock.Advance(time.Second)
		n.RunUntilIdle()
	}
	if s = m.Snapshot(); s.Load > 0.001 || len(s.Busiest) != 0 {
		t.Errorf("after an idle minute, got a load of %.3f and the partitions %v, want none", s.Load, s.Busiest)
	}
	n.Clock.Advance(time.Second)
	if n.Turn(); m.Busy() {
		t.Error("an idle shard still visits its replicas")
	}
}
