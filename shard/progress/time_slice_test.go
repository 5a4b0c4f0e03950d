package progress_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestLagIsSummedInSlices(t *testing.T) {
	const partitions = 20
	n := shardtest.New(t, 1)
	for _, p := range n.Create("t", partitions).Partitions {
		n.Own(p.ID, "g", 1)
	}
	n.SlowCPU()
	m := n.Machines[0]
	builder := m.BeginSnapshot()
	for range 2*partitions - 1 { // each partition takes a slice for its metrics, and one for its groups
		if builder.Continue(m.BeginSlice(port.BackgroundSlice)) != nil {
			t.Fatal("the snapshot ignored the end of a slice")
		}
	}
	if s := builder.Continue(port.TimeSlice{}); len(s.Partitions) != partitions || len(s.Lags) != 1 ||
		s.Lags[0].Partitions != partitions {
		t.Errorf("got %d partitions and the lags %+v, want one group in %d", len(s.Partitions), s.Lags, partitions)
	}
}
