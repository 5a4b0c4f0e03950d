package backup

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Three producers keep overlapping, while a backup reads the offsets of one partition after the other.
// Producer 0 keeps one epoch, like an older Kafka client.
// Its coordinator records where its later transactions begin. Sampling its open transaction instead
// might never succeed while the producer is busy.
func TestBackupHasEachTransactionCompletelyOrNotAtAll(t *testing.T) {
	type transaction struct{ producer, epoch int }
	type position struct{ partition, offset int }
	leftOutAny, extended := false, false
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		var logs [3][][]byte
		var epochs [3]int
		records := map[transaction][]position{}
		step := func() {
			producer, n := random.IntN(len(epochs)), random.IntN(len(logs))
			if random.IntN(4) == 0 {
				epochs[producer]++ // a commit
				return
			}
			var builder proto.BatchBuilder
			_ = builder.Append(&proto.Record{})
			b, _ := builder.Build()
			b.SetProducer(int64(core.TransactionalProducer(0, 1))+int64(producer), int16(epochs[producer]*min(producer, 1)), 0)
			b.SetBaseOffset(int64(len(logs[n])))
			x := transaction{producer, epochs[producer]}
			records[x], logs[n] = append(records[x], position{n, len(logs[n])}), append(logs[n], b)
		}
		stable := func(n int) int64 {
			offset := len(logs[n])
			for producer, epoch := range epochs {
				for _, at := range records[transaction{producer, epoch}] {
					if at.partition == n {
						offset = min(offset, at.offset)
					}
				}
			}
			return int64(offset)
		}
		cuts := make([]cut, len(logs))
		each := func(read func(c *cut, n int)) {
			for n := range cuts {
				for range random.IntN(10) {
					step()
				}
				cuts[n].number = uint32(n)
				read(&cuts[n], n)
			}
		}
		await := func(n int, offset int64) {
			for stable(n) < offset {
				step()
			}
		}
		each(func(c *cut, n int) { c.stable = stable(n) })
		each(func(c *cut, n int) { c.floor = int64(len(logs[n])) })
		each(func(c *cut, n int) { await(n, c.floor) })
		watchedFrom := epochs[0]
		each(func(c *cut, n int) { c.end = int64(len(logs[n])) })
		each(func(c *cut, n int) { await(n, c.end) })
		for epoch := epochs[0]; epoch >= watchedFrom; epoch-- {
			for _, at := range slices.Backward(records[transaction{0, epoch}]) {
				cuts[at.partition].laterFrom = map[core.ProducerID]int64{core.TransactionalProducer(0, 1): int64(at.offset)}
			}
		}
		read := func(c *cut, offset int64) ([]byte, error) { return logs[c.number][offset], nil }
		highest, err := includedEpochs(cuts, read)
		for n := range cuts {
			err = errors.Join(err, cuts[n].leaveOutLater(highest, read))
		}
		if err != nil {
			t.Fatal(err)
		}

		for x, positions := range records {
			included, required := 0, false
			for _, at := range positions {
				c, offset := &cuts[at.partition], int64(at.offset)
				if offset < c.end && !c.leftOut.contain(offset) {
					included, extended = included+1, extended || offset >= c.floor
				}
				required, leftOutAny = required || offset < c.floor, leftOutAny || c.leftOut.contain(offset)
			}
			if included != len(positions) && (included > 0 || required) {
				t.Fatalf("seed %d: the backup has %d of the %d records of %+v", seed, included, len(positions), x)
			}
		}
	}
	if !leftOutAny || !extended {
		t.Errorf("a transaction was left out: %t; one was completed: %t", leftOutAny, extended)
	}
}

func TestLeftOutRecordsHaveTheirOwnBatches(t *testing.T) {
	topic := Topic{Partitions: []Partition{{LeftOut: Ranges{{2, 4}}}}}
	name, p := filepath.Join(t.TempDir(), "0.batches"), &topic.Partitions[0]
	w, err := newWriter(localFiles{}, name, p)
	for offset := int64(0); offset < 5 && err == nil; offset++ {
		err = w.add(&pulsemq.Record{Offset: offset, Timestamp: time.UnixMilli(1)}, false)
	}
	var bases []int64
	if err == nil {
		err = errors.Join(w.close(), readBatches(localFiles{}, name, p, func(b proto.Batch) error {
			bases = append(bases, b.BaseOffset())
			return nil
		}))
	}
	if records := topic.summary().Records; err != nil || records != 3 || !slices.Equal(bases, []int64{0, 2, 4}) {
		t.Errorf("got %d records, batches at %v and the error %v", records, bases, err)
	}
}
