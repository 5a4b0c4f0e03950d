package producer

import (
	"bytes"
	"encoding/hex"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// flood appends the first batches of the producers [base, next) at one time.
func flood(table *Table, base, next core.ProducerID, now time.Duration) {
	for id := base; id < next; id++ {
		table.Append(produced(id, 0, 0, 1), core.Offset(id), int64(now))
	}
}

func isDuplicate(table *Table, b port.BatchHeader) bool {
	verdict, _, _ := table.Check(b, true)
	return verdict == Duplicate
}

// A producer's last batches are recognized for 5 minutes of uptime, however many producers follow it. A table that
// is restored from a snapshot stays equal to the original.
func TestActiveProducersSurviveFloods(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		table, restored := NewTable(core.Day), NewTable(core.Day)
		var now, uptime time.Duration
		var sent [3][]port.BatchHeader
		var sentAt [3]time.Duration
		next := core.ProducerID(len(sent))
		for range 5 {
			id := rapid.IntRange(0, len(sent)-1).Draw(t, "producer")
			b := produced(core.ProducerID(id), 0, int32(len(sent[id])), 1)
			if uptime-sentAt[id] > evictionAge {
				sent[id], b.Sequence = nil, 0
				b.Epoch = 1
			} else if len(sent[id]) > 0 {
				b.Epoch = sent[id][0].Epoch
			}
			sent[id], sentAt[id] = append(sent[id], b), uptime
			count := rapid.SampledFrom([]core.ProducerID{1, 1, 1, core.ProducersPerPartitionMax}).Draw(t, "flood")
			outage := rapid.SampledFrom([]time.Duration{0, 0, 0, 10 * time.Minute, 2 * core.Day, -time.Minute}).Draw(t, "outage")
			seconds := rapid.SampledFrom([]int{1, 100, 270}).Draw(t, "seconds")
			for _, table := range []*Table{&table, &restored} {
				table.Append(b, 0, int64(now))
				flood(table, next, next+count, now)
				for second := range seconds {
					table.Append(produced(next, 0, int32(second+1), 1), 0, int64(now+outage+time.Duration(second)*time.Second))
				}
			}
			elapsed := time.Duration(seconds) * time.Second
			next, now, uptime = next+count, now+outage+elapsed, uptime+elapsed
			if outage > 0 {
				uptime += overflowStepMax
			}
			for id, batches := range sent {
				for _, b := range batches {
					if uptime-sentAt[id] <= evictionAge && !isDuplicate(&table, b) {
						t.Fatalf("%+v is forgotten after %v", b, uptime-sentAt[id])
					}
				}
			}
			state := table.AppendState(nil)
			if !bytes.Equal(state, restored.AppendState(nil)) || restored.Restore(state) != nil {
				t.Fatal("the restored table differs")
			}
		}
	})
}

func TestTheOverflowEmptiesAfterAFlood(t *testing.T) {
	table := NewTable(core.Day)
	flood(&table, 0, 2*core.ProducersPerPartitionMax, 0)
	for second := range 330 {
		table.Append(produced(0, 0, int32(second+1), 1), 0, int64(second)*1e9)
	}
	if table.overflow != nil {
		t.Errorf("the overflow still has %d producers", table.overflow.len())
	}
}

type stoppedClock struct{ core.Clock }

func (stoppedClock) Monotonic() int64 { return 0 }

func TestAFullOverflowRefusesProducersUntilItsOldestAreIdle(t *testing.T) {
	table := NewTable(core.Day)
	table.Shard = new(port.Shard)
	table.Shard.Ports.Clock = stoppedClock{}
	table.Shard.EndDowntime()
	next := core.ProducerID(0)
	for ; !table.displacesActive(next); next++ {
		if flood(&table, next, next+1, 0); !table.Has(0) {
			t.Fatalf("producer %d has displaced an active one", next)
		}
	}
	if next < 70_000 {
		t.Errorf("the table is full at %d producers, want at least 70,000", next)
	}
	if table.Reserve(nil, &port.Batch{BatchHeader: produced(next, 0, 0, 1)}) != errTooManyProducers {
		t.Error("a new producer is not refused")
	}
	if table.displacesActive(next - 1) {
		t.Error("a producer that needs no room is refused")
	}
	if table.Shard.Now += int64(evictionAge); table.displacesActive(next) {
		t.Error("idle producers still keep out a new one")
	}
	flood(&table, next, 2*next, 0)
	table.Shard = nil
	if size := len(table.AppendState(nil)); size > 200*core.ProducersPerPartitionMax {
		t.Errorf("the snapshot has %d bytes, which is more than a state file reserves", size)
	}
}

// The sender of a dead letter may be down for any length of time before it resends it.
func TestDeadLetterProducersOutlastFloods(t *testing.T) {
	const pairs = 2 * core.ProducersPerPartitionMax
	table := NewTable(core.Day)
	for id := range core.ProducerID(pairs) {
		table.Append(produced(core.DeadLetterProducerMin+id, 0, 0, 1), core.Offset(id), 0)
	}
	for second := range core.ProducerID(1000) {
		flood(&table, 200*second, 200*(second+1), time.Duration(second)*time.Second)
	}
	for id := range core.ProducerID(pairs) {
		if table.Stored(produced(core.DeadLetterProducerMin+id, 0, 0, 1)) != 1 {
			t.Fatalf("the dead letter of pair %d would be stored again", id)
		}
	}
}

func TestTheOverflowKeepsItsFormat(t *testing.T) {
	const golden = "0001" + "00000000" + "0000012c" + // an empty table, and the clock
		"09" + "07" + "02" + "02" + "00030a" + "0301c801" + // a client's producer
		"808080808080808040" + "ac02" + "00" + "01" + "05010c" // one of the broker's
	table := Table{overflow: &overflow{byID: map[core.ProducerID]*producer{}, clock: 300}}
	client := &producer{id: 9, overflowedAt: 7, epoch: 2, count: 2}
	client.batches[0] = producerBatch{sequence: 0, span: 3, offset: 10}
	client.batches[1] = producerBatch{sequence: 3, span: 1, offset: 200}
	broker := &producer{id: core.DeadLetterProducerMin, overflowedAt: 300, count: 1}
	broker.batches[0] = producerBatch{sequence: 5, span: 1, offset: 12}
	table.overflow.insert(broker)
	table.overflow.insert(client)
	state := table.AppendState(nil)
	if got := hex.EncodeToString(state); got != golden {
		t.Errorf("the encoding has changed to %s", got)
	}
	var restored Table
	if err := restored.Restore(state); err != nil || !isDuplicate(&restored, produced(9, 2, 0, 3)) {
		t.Errorf("the restored table doesn't recognize a retry (%v)", err)
	}
}
