package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/limit"
)

// The limiter orders a partition's reports by their RPC IDs, which each shard counts by itself.
func TestAPartitionGetsPermitsAfterMovingToAShardThatHasSentFewerRPCs(t *testing.T) {
	m := newTeam(t, "max.in.flight=4")
	m.AllowMoves()
	w := m.workers[0]
	from := m.Owner(w.ID)
	from.SkipRPCIDs(uint64(m.Clock.Wall) + 1<<40)
	m.settle(proto.SettlementAck)
	m.pass(2 * limit.ReportInterval)
	if !m.MovePartition(w.ID, 1-from.Options.Shard) {
		t.Fatal("the partition did not move")
	}
	before := w.Describe().HighOffset
	for range 20 {
		w.Credit(10) // its credit has stayed on the old shard
		m.settle(proto.SettlementAck)
		m.pass(10 * time.Millisecond)
	}
	if got := w.Describe().HighOffset; got < before+3 {
		t.Errorf("the partition has leased %d jobs since it moved, want its share of 80", got-before)
	}
}
