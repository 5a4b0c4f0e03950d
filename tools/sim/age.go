package main

import "github.com/pulsemq/pulsemq/proto"

// Whatever the clocks do, records leave a topic that keeps them for a while when they are old
// enough, not before, and all of them do.

// ageSlack is what the broker may count too much: it takes no notice of a clock that is set by a
// second.
const ageSlack = int64(1e9)

// aged holds a log start to the ages of what was before it.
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

// outlivedTime is within what time records leave once they are too old. After a power cut an age
// may be less by what the broker does not know of the clock.
const outlivedTime = int64(6 * 60e9)

// outlived waits until every record of such topics is too old, and looks that it is gone.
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
		for _, l := range w.ledger.logs { // no order of a map reaches an output
			if n, ok := left[l]; ok {
				l.fail("still has %d records %d seconds after the last one; they are kept for %d ms",
					n, outlivedTime/1e9, l.topic.keeps/1e6)
			}
		}
	}
}
