package tiering

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
)

// table is a compacted topic whose tombstones expire quickly. It has one producer with one batch in
// flight, so the offset of each write is known in advance. A deleted key is never used again, so a key
// that the bucket brings back stays.
type table struct {
	*Run
	log    *tieredPartition
	writes []tableWrite // by offset
}

// tableWrite sets a key to the write's offset, or deletes it.
type tableWrite struct {
	key       int
	tombstone bool
}

func (r *Run) addTable() {
	b := &table{Run: r}
	t := r.newBrokersTopic(func(t *tieredTopic) { r.SendInTurn(t.Partitions[0], b.next) })
	t.compact()
	t.Set("delete.retention.ms", 200)
	b.log, r.table = t.logs[0], b
}

// next updates a few keys, and deletes the oldest one.
func (b *table) next() *client.Outgoing {
	if b.Calm {
		return nil
	}
	const writesPerBatch, liveKeys = 4, 5
	oldest := len(b.writes) / writesPerBatch
	b.Builder.Reset(proto.CodecNone)
	for i := range writesPerBatch {
		w := tableWrite{key: oldest + 1 + b.Random.IntN(liveKeys)}
		value := fmt.Appendf(nil, "%0100d", len(b.writes))
		if i == 0 {
			w, value = tableWrite{key: oldest, tombstone: true}, nil
		}
		b.Builder.Append(&proto.Record{Timestamp: b.Clock.Now() / 1e6, Key: []byte(strconv.Itoa(w.key)), Value: value})
		b.writes = append(b.writes, w)
	}
	batch, _ := b.Builder.Build()
	return &client.Outgoing{Batch: slices.Clone(batch), Acked: func(*proto.ProduceResponse) { b.log.End = int64(len(b.writes)) }}
}

// audit reads the table, and returns the end of its log. A consumer can miss a tombstone that expires
// while it reads, so only a difference that lasts is a failure.
func (b *table) audit() (end int64) {
	var got, want map[int]int64
	for range 3 {
		k := b.NewConsumer(b.log.History)
		tombstones := 0
		got, want = map[int]int64{}, map[int]int64{}
		k.Take = func(batch proto.Batch) {
			b.log.EachRecord(batch, func(record *proto.Record) {
				key, _ := strconv.Atoi(string(record.Key))
				if got[key], _ = strconv.ParseInt(string(record.Value), 10, 64); record.Value == nil {
					delete(got, key)
					tombstones++
				}
			})
		}
		b.ReadAll([]*client.Consumer{k})
		k.Disconnect()
		end = k.Next
		for offset, w := range b.writes[:min(end, int64(len(b.writes)))] {
			if want[w.key] = int64(offset); w.tombstone {
				delete(want, w.key)
				tombstones--
			}
		}
		if maps.Equal(got, want) {
			b.Counts[eventTombstoneRemoved] -= tombstones
			return end
		}
	}
	b.log.Fail("up to offset %d, the keys have the values %v instead of %v", end, got, want)
	return end
}
