package main

import "github.com/pulsemq/pulsemq/proto"

// These checks cover time-based retention: however the clocks behave, every record is deleted once
// it is old enough, and never earlier.

// ageSlack is how much the broker may overestimate an age: it ignores a clock change of one second.
const ageSlack = int64(1e9)

// aged checks that the records before a log start offset were old enough to delete.
func (p *plog) aged(logStart int64) {
	t, now := p.topic, p.world.clock.monotonic
	if t.keeps == 0 || t.sized {
		return
	}
	for _, e := range p.entries {
		if e.next > logStart {
			return
		}
		if e.next > p.trimmedTo && e.incident == p.world.ledger.incident &&
			now-e.attempt.made < t.keeps-ageSlack {
			p.fail("the log starts at %d and has lost %v at %d, which is %d ms old at most; records are kept for %d ms",
				logStart, e.attempt, e.base, (now-e.attempt.made)/1e6, t.keeps/1e6)
			return
		}
	}
}

// outlivedTime is the deadline for deleting expired records. After a power cut, the broker may
// underestimate ages by the time that it cannot account for.
const outlivedTime = int64(6 * 60e9)

// outlived waits until all records of topics with short retention have expired, and checks that
// they are deleted.
func (w *world) outlived(p *peer) {
	if w.failed != nil {
		return
	}
	left := map[*plog]int64{}
	var ask func(l *plog)
	ask = func(l *plog) {
		item := proto.ListOffsetsItem{TopicID: l.topic.id, Partition: l.number, LeaderEpoch: -1}
		items := []proto.ListOffsetsItem{item, item}
		items[0].Kind, items[1].Kind = proto.OffsetKind(0), proto.OffsetKind(1)
		again := func() { w.after(200e6, func() { ask(l) }) }
		if !p.room(256) {
			again()
			return
		}
		p.ask(&proto.ListOffsetsRequest{Items: items}, func(m proto.Message, e *proto.Error) {
			if r, ok := m.(*proto.ListOffsetsResponse); ok && !r.Items[0].Error.Failed() &&
				!r.Items[1].Error.Failed() {
				if left[l] = r.Items[1].Offset - r.Items[0].Offset; left[l] == 0 {
					delete(left, l)
					return
				}
			}
			again()
		})
	}
	for _, l := range w.ledger.logs {
		if l.topic.keeps > 0 && !l.topic.deleting {
			left[l] = -1
			ask(l)
		}
	}
	if !w.until(w.clock.monotonic+outlivedTime, func() bool { return len(left) == 0 }) &&
		w.failed == nil {
		for _, l := range w.ledger.logs { // map order does not affect any output
			if n, ok := left[l]; ok {
				l.fail("still has %d records %d seconds after the last one; they are kept for %d ms",
					n, outlivedTime/1e9, l.topic.keeps/1e6)
			}
		}
	}
}
