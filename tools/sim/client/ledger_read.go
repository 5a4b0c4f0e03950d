package client

import (
	"bytes"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// Reset checks the error that a consumer got at an offset after reading an epoch, and returns where
// the consumer continues.
func (l *LedgerLog) Reset(e *proto.Error, at int64, epoch int32, then Guarantees) (int64, int32) {
	w := l.World
	w.Note("consumer error", l.Key(), at, int64(e.Code))
	switch e.Code {
	case proto.CodeLogTruncated:
		if e.Truncation == nil {
			l.Fail("LOG_TRUNCATED does not say where: %v", e)
			break
		}
		if end := e.Truncation.EndOffset; end > at ||
			end < l.keptOf(epoch, min(then.firmEnd, at)) {
			l.Fail("a consumer at %d that has read epoch %d is told that the log was cut at %d; %d is durable",
				at, epoch, end, then.firmEnd)
			break
		}
		w.Count(countTruncations)
		at, epoch = e.Truncation.EndOffset, -1
	case proto.CodeOffsetOutOfRange:
		if e.Offsets == nil {
			l.Fail("OFFSET_OUT_OF_RANGE does not say which there are: %v", e)
			break
		}
		l.Bounds(e.Offsets.Earliest, -1, then)
		if e.Offsets.Latest < min(at, then.firmEnd) {
			l.Fail("the latest offset is said to be %d, and everything up to %d is durable",
				e.Offsets.Latest, then.firmEnd)
		}
		if at > e.Offsets.Latest && epoch >= 0 {
			l.Fail("a consumer at %d that has read epoch %d is told that offsets end at %d, and not that the log was cut",
				at, epoch, e.Offsets.Latest)
		}
		if at < e.Offsets.Earliest {
			at = e.Offsets.Earliest
		} else {
			at = e.Offsets.Latest
		}
		epoch = -1
	case proto.CodeCorruptRecord:
		l.Corrupt(e)
		if e.Damage != nil && e.Damage.NextOffset > at {
			at, epoch = e.Damage.NextOffset, -1
		}
	case proto.CodeUnknownTopic:
		if !l.Topic.Deleted {
			l.Fail("the topic is not known any more: %v", e)
		}
	default:
		if !IsTransient(e) {
			l.Fail("a consumer gets %v", e)
		}
	}
	return at, epoch
}

// FinalRead is the final read of a whole log.
type FinalRead struct {
	Start, End int64
	Bases      []int64
	Attempts   []*Batch
}

func (r *FinalRead) saw(base int64, a *Batch) {
	r.Bases = append(r.Bases, base)
	r.Attempts = append(r.Attempts, a)
}

// audit checks the final read against the broker's guarantees. The partition's history checks order
// and duplicates.
func (l *LedgerLog) audit() {
	r := l.FinalRead
	if r.End < l.firmEnd {
		l.Fail("ends at %d, and everything up to %d is durable", r.End, l.firmEnd)
	}
	positions := map[int64]*Batch{}
	for i, base := range r.Bases {
		positions[base] = r.Attempts[i]
	}
	for _, e := range l.Entries {
		if e.Base < r.Start || e.next > l.firmEnd {
			continue
		}
		if positions[e.Base] != e.Attempt {
			l.Fail("offset %d held %v, which is durable, and holds %v", e.Base, e.Attempt,
				positions[e.Base])
		}
	}

	for _, c := range l.crossings {
		for _, e := range l.Entries {
			if e.epoch > c.from && e.epoch <= c.to && e.Base < c.at {
				l.Fail("a consumer read on at %d from epoch %d to %d, and was not told that epoch %d begins at %d",
					c.at, c.from, c.to, e.epoch, e.Base)
			}
		}
	}
}

// contents are batches that came with leases.
type contents []entry

// Contents parses leased batches, which may have gaps between them.
func (p *LedgerLog) Contents(b []byte) (list contents) {
	for last := int64(-1); len(b) > 0; {
		batch, rest, err := proto.NextBatch(b)
		if err != nil {
			p.Fail("leased bytes are no batches: %v", err)
			return nil
		}
		b = rest
		a := p.recognize(batch)
		if a == nil {
			a = p.recognizeFiltered(batch)
		}
		if a == nil || batch.BaseOffset() < last {
			p.Fail("a leased batch at %d with %d bytes was never sent to this partition, or stands behind one at %d",
				batch.BaseOffset(), len(batch), last)
			return nil
		}
		last = batch.NextOffset()
		p.learn(batch.BaseOffset(), a, batch.LeaderEpoch())
		list = append(list, entry{Base: batch.BaseOffset(), next: last, Attempt: a})
	}
	return list
}

// recognizeFiltered finds the original of a batch from which the broker omitted records.
func (p *LedgerLog) recognizeFiltered(cut proto.Batch) *Batch {
	var it proto.RecordIterator
	if it.Reset(cut, 64<<20) != nil {
		return nil
	}
	left := map[int64]bool{}
	for it.Next() {
		left[it.Record().Offset-cut.BaseOffset()] = true
	}
	var filter proto.BatchFilter
	for _, crc := range slices.Sorted(maps.Keys(p.sent)) {
		for _, a := range p.sent[crc] {
			if a.Span != int64(cut.LastOffsetDelta())+1 {
				continue
			}
			whole := proto.Batch(a.Data)
			base := whole.BaseOffset()
			same, _, err := filter.Append(nil, whole, 64<<20, func(r *proto.Record) bool {
				return left[r.Offset-base]
			})
			if err == nil && bytes.Equal(proto.Batch(same).Records(), cut.Records()) {
				return a
			}
		}
	}
	return nil
}

func (c contents) At(offset int64) *Batch {
	for i := range c {
		if c[i].Base <= offset && offset < c[i].next {
			return c[i].Attempt
		}
	}
	return nil
}

// ageSlack is how much the broker may overestimate an age: it ignores a clock change of one second.
const ageSlack = int64(1e9)

// aged checks that the records before a log start offset were old enough to delete.
func (p *LedgerLog) aged(logStart int64) {
	t, now := p.Topic, p.World.Clock.Elapsed
	if t.Keeps == 0 || t.Sized {
		return
	}
	for _, e := range p.Entries {
		if e.next > logStart {
			return
		}
		if e.next > p.History.TrimAsked && e.incident == p.World.Incident &&
			now-e.Attempt.CreatedAt < t.Keeps-ageSlack {
			p.Fail("the log starts at %d and has lost %v at %d, which is %d ms old at most; records are kept for %d ms",
				logStart, e.Attempt, e.Base, (now-e.Attempt.CreatedAt)/1e6, t.Keeps/1e6)
			return
		}
	}
}
