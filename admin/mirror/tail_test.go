package mirror

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
)

// comparing returns a partition that ends with records at the offsets 3 and 4, and a gap up to 7.
func comparing(t *testing.T, name string) *partition {
	end := &tail{empty: 5, next: 7}
	eachRecord(kafkaBatch(t, 3, 2, -1, 0, "v"), func(r *proto.Record) { end.records = append(end.records, fingerprintOf(r)) })
	return &partition{key: partitionKey{name, 0}, topic: &topic{}, next: end.next, tail: end}
}

// respond passes one fetch response to compareTail.
func respond(t *testing.T, m *Mirror, p *partition, highWatermark int64, response ...proto.Batch) error {
	fetched := &kmsg.FetchResponseTopicPartition{HighWatermark: highWatermark, RecordBatches: slices.Concat(response...)}
	batches, next, err := committedBatches(fetched.RecordBatches, []abortedTransaction{{ProducerID: 9}})
	must(t, err)
	return m.compareTail(t.Context(), p, fetched, batches, next)
}

func TestTailIsComparedAcrossResponses(t *testing.T) {
	for name, c := range map[string]struct {
		second   []proto.Batch
		diverged bool
	}{
		"the same log":      {[]proto.Batch{kafkaBatch(t, 4, 1, 7, transactional, "v"), kafkaBatch(t, 6, 1, 7, control, "")}, false},
		"another record":    {[]proto.Batch{kafkaBatch(t, 4, 1, -1, 0, "w")}, true},
		"a marker":          {[]proto.Batch{kafkaBatch(t, 4, 1, 7, control, "")}, true},
		"an aborted record": {[]proto.Batch{kafkaBatch(t, 4, 1, 9, transactional, "v")}, true},
	} {
		m, p := &Mirror{}, comparing(t, "t")
		must(t, respond(t, m, p, 7, kafkaBatch(t, 3, 1, -1, 0, "v")))
		if offset := p.fetchOffset(); offset != 4 {
			t.Fatalf("after a response with only offset 3, the next fetch begins at %d, want 4", offset)
		}
		if err := respond(t, m, p, 7, c.second...); errors.As(err, &permanent{}) != c.diverged || (p.tail != nil) != c.diverged {
			t.Errorf("%s: got %v and the tail %+v, want diverged=%v", name, err, p.tail, c.diverged)
		}
	}
}

func TestSourceMayLackTheLastRecordOnlyIfItRemovesRecords(t *testing.T) {
	source := startFixture(t)
	m := newMirror(source, source, Options{}).Mirror
	for name, setting := range map[string]string{"plain": "cleanup.policy=delete", "compacted": "cleanup.policy=compact",
		"expiring": "message.ttl.ms=1h"} {
		source.create(name, 1, setting)
		err := respond(t, m, comparing(t, name), 8, kafkaBatch(t, 7, 1, -1, 0, "v"))
		if errors.As(err, &permanent{}) != (name == "plain") || err != nil && name != "plain" {
			t.Errorf("%s: got %v, want a permanent error only for the plain topic", name, err)
		}
	}
	p := comparing(t, "plain")
	p.tail.mayExpire = true
	if err := respond(t, m, p, 8, kafkaBatch(t, 7, 1, -1, 0, "v")); err != nil {
		t.Errorf("want no error for a record that may have a TTL of its own, got %v", err)
	}
}

// The source may grow again before the mirror fetches from the end of the destination's log.
func TestSourceThatEndsWithinTheTailIsTruncated(t *testing.T) {
	source := startFixture(t)
	source.create("t", 1)
	source.produce("t", 0, "a", "b", "c", "d")
	m, p := newMirror(source, source, Options{}).Mirror, comparing(t, "t")
	if err := respond(t, m, p, 4); !errors.As(err, &permanent{}) {
		t.Errorf("want a permanent error for a source that ends at offset 4, got %v", err)
	}
	source.produce("t", 0, "e", "f", "g")
	if err := respond(t, m, p, 4); err != nil || p.tail == nil {
		t.Errorf("want a response with an outdated high watermark to change nothing, got %v and the tail %+v", err, p.tail)
	}
}

func TestFailedFetchMakesBusyPartitionsCompareAgain(t *testing.T) {
	source := startFixture(t)
	writing := &partition{busy: true, positioned: true}
	f := &fetcher{Mirror: newMirror(source, source, Options{}).Mirror, broker: 99, partitions: []*partition{writing}}
	if f.fetch(source.ctx, nil, fetchRequest(nil, 0)); writing.positioned {
		t.Error("a partition that was left out of the failed fetch would continue without a comparison")
	}
}

// The source can read the messages that were copied, but not the next ones.
func TestComparingTheTailDoesNotEndTheBackoff(t *testing.T) {
	m, p := New(nil, nil, Options{Log: slog.New(slog.DiscardHandler)}), comparing(t, "t")
	fail := func() (earliest, latest time.Time) {
		earliest = time.Now()
		m.release(t.Context(), p, kerr.KafkaStorageError)
		return earliest, time.Now()
	}
	for range 10 {
		fail()
		m.release(t.Context(), p, nil)
	}
	if earliest, _ := fail(); p.retryAt.Sub(earliest) < retryWaitMax {
		t.Errorf("the next read is after %v, want %v", p.retryAt.Sub(earliest), retryWaitMax)
	}
	m.advance(p, []proto.Batch{kafkaBatch(t, p.next, 1, -1, 0, "v")})
	if _, latest := fail(); p.retryAt.Sub(latest) > retryWaitMin {
		t.Errorf("after a message was copied, the next read is after %v, want %v", p.retryAt.Sub(latest), retryWaitMin)
	}
}
