package group

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A coordinator stores its groups as records in its partition. A turn's changes are batched into
// frames, and no response is sent before they are durable.

// Start arms the timers after the log is recovered. Every member gets a full session timeout.
func (c *Coordinator) Start() {
	for _, name := range c.sorted {
		e := c.ByName[name]
		if e.hasRestoredMembers() {
			e.Fence(c.stampMillis())
			c.Changed(e)
		}
		if !e.Stable() {
			e.rebalancingSince = max(1, c.shard().Now)
			c.count(e)
		}
		e.expiresAt = e.Deadline()
		c.schedule(e)
		if e.index != nil {
			e.index.scheduleRefresh(refreshDelay)
		}
	}
	c.armSweep()
	c.startSurvey()
}

// Restored is called when the log may have lost committed entries. Partitions may still store owner
// epochs that the lost entries issued, so Restored raises all epochs above those. A group may also
// have used any topic.
func (c *Coordinator) Restored(era int64) {
	c.resetIndexes()
	first := era * epochsPerEra
	c.epochFloor = max(c.epochFloor, first)
	for _, e := range c.ByName {
		e.LastEpoch = max(e.LastEpoch, first)
		e.record = e.AppendRecord(nil)
	}
}

// hasRestoredMembers reports whether the group's members joined before the log lost entries. They must
// join again, because a partition that stores a later owner epoch than theirs would reject them forever.
func (g *Group) hasRestoredMembers() bool {
	return slices.ContainsFunc(g.Members, func(m *Member) bool {
		return m.Epoch/epochsPerEra < g.LastEpoch/epochsPerEra
	})
}

// FlushGroups stores the groups that changed in this turn.
func (m *Shard) FlushGroups() {
	m.groupsDirty = slices.DeleteFunc(m.groupsDirty, func(c *Coordinator) bool {
		done := c.partition.Retired || c.flush()
		c.flushScheduled = !done
		return done
	})
}

// flush appends the dirty records, and reports whether all were stored.
func (c *Coordinator) flush() bool {
	p, m := c.partition, c.shard()
	for len(c.dirty) > 0 {
		payload := append(m.payload[:0], groupFrameVersion)
		var records [][]byte
		n := 0
		for ; n < len(c.dirty); n++ {
			e := c.dirty[n]
			kind, record, body := byte(groupEntryRecord), []byte(nil), []byte(nil)
			if c.ByName[e.Name] != e { // deleted
				kind, body = groupEntryTombstone, binary.BigEndian.AppendUint64(nil, uint64(e.LastEpoch))
			} else {
				record = e.AppendRecord(make([]byte, 0, min(e.size, len(e.record)+len(e.record)/16)))
				body = record
			}
			if n > 0 && len(payload)+groupEntryOverhead+len(e.Name)+len(body) > groupFrameBytesMax {
				break
			}
			payload = appendGroupEntry(payload, kind, e.Name, body)
			records = append(records, record)
		}
		m.payload = payload
		index, err := p.Replica.AppendControl(format.FrameState, payload, core.DurabilitySync)
		if err != nil {
			return c.abandonFlush(err)
		}
		for i, e := range c.dirty[:n] {
			e.record, e.dirty, e.Dirty, e.stored, e.recordIndex = records[i], false, false, index, index
			e.pace(m.Now)
		}
		c.dirty = slices.Delete(c.dirty, 0, n)
	}
	c.dirty = core.ShrinkSlice(c.dirty)
	if err := c.flushIndexes(); err != nil {
		return c.abandonFlush(err)
	}
	if err := c.flushSurvey(); err != nil {
		return c.abandonFlush(err)
	}
	// Replies stay in log order. Each waits at most for this turn's last frame.
	for _, a := range c.newReplies {
		p.Commits.Wait(p.Replica.LastIndex(), port.CommitDurable, a)
	}
	clear(c.newReplies)
	c.newReplies = core.ShrinkSlice(c.newReplies[:0])
	p.Commits.Advance(&p.Replica)
	// An offsetsCall that has just continued may have changed an index.
	return len(c.dirty)+len(c.dirtyIndexes)+len(c.newReplies) == 0 || c.flush()
}

// flushSurvey logs the end of a finished survey. The groups that it has recreated must be in the log.
func (c *Coordinator) flushSurvey() error {
	s, m := c.survey, c.shard()
	if s == nil || !s.finished {
		return nil
	}
	m.payload = appendSurveyed(append(m.payload[:0], groupFrameVersion), s.era)
	if _, err := c.partition.Replica.AppendControl(format.FrameState, m.payload, core.DurabilitySync); err != nil {
		return err
	}
	c.surveyedEra, c.survey = s.era, nil
	m.Ports.Log.Info("a coordinator that had lost history has found all its groups",
		"coordinator", c.partition.Number, "recreated", s.recreated)
	return nil
}

func appendSurveyed(b []byte, era int64) []byte {
	return appendGroupEntry(b, groupEntrySurveyed, "", binary.BigEndian.AppendUint64(nil, uint64(era)))
}

// abandonFlush fails the waiting responses if an append can never succeed, and reports whether it did.
func (c *Coordinator) abandonFlush(err error) bool {
	if !errors.Is(err, segment.ErrStoreStopping) {
		return false
	}
	c.failNewReplies(port.StorageError(err))
	c.dirty = nil
	return true
}

func appendGroupEntry(b []byte, kind byte, name string, body []byte) []byte {
	return appendText(appendText(append(b, kind), name), body)
}

func (c *Coordinator) failNewReplies(err *proto.Error) {
	fresh := c.newReplies
	c.newReplies = nil
	for _, a := range fresh {
		a.Failed(err)
	}
}

// Stop stops the coordinator permanently. Its successor resumes from the committed state.
func (c *Coordinator) Stop(why *proto.Error) {
	m := c.shard()
	m.Wheel.Disarm(&c.sweep)
	c.survey.stop()
	c.rememberGroups()
	for _, name := range c.sorted {
		e := c.ByName[name]
		e.failHeartbeats(why)
		if e.index != nil {
			e.index.stopRefresh()
		}
		c.endDelay(e)
		m.Wheel.Disarm(&e.timer)
		if d := e.deletion; d != nil {
			if d.cancelRPCs(); d.request != nil {
				m.Reject(d.request, why)
				d.request = nil
			}
		}
	}
	c.failNewReplies(why)
}

// Replay applies a frame from the log.
func (c *Coordinator) Replay(_ *format.FrameHeader, payload []byte) error {
	if len(payload) == 0 || payload[0] != groupFrameVersion {
		return fmt.Errorf("stored groups (%d bytes) have an unsupported format; this build reads version %d",
			len(payload), groupFrameVersion)
	}
	for r := (recordReader{b: payload[1:]}); len(r.b) > 0; {
		kind, name := r.byte(), r.bytes(uint64(r.int()))
		if r.bad {
			return errors.New("stored groups: an entry is truncated")
		}
		body := r.bytes(uint64(r.int()))
		if r.bad {
			return fmt.Errorf("stored groups: the entry for group %s is truncated",
				core.Quote(string(name)))
		}
		switch {
		case kind == groupEntryRecord:
			g, err := parseRecord(string(name), body, c.shard().Now)
			if err != nil {
				return err
			}
			c.add(g).record = slices.Clone(body)
		case kind == groupEntryIndex:
			if err := c.replayIndex(string(name), body); err != nil {
				return err
			}
		case kind == groupEntrySurveyed && len(body) == 8:
			c.surveyedEra = int64(binary.BigEndian.Uint64(body))
		case kind == groupEntryTombstone && len(body) == 8:
			if e := c.ByName[string(name)]; e != nil {
				c.remove(e)
			}
			c.epochFloor = max(c.epochFloor, int64(binary.BigEndian.Uint64(body)))
		default:
			return fmt.Errorf("stored groups: this build cannot read entries of kind %d",
				kind)
		}
	}
	return nil
}

// AppendState appends the logged records: the epoch floor (i64), then a frame's payload.
func (c *Coordinator) AppendState(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(c.epochFloor))
	b = append(b, groupFrameVersion)
	if c.surveyedEra != 0 {
		b = appendSurveyed(b, c.surveyedEra)
	}
	for _, name := range c.sorted {
		if record := c.ByName[name].record; record != nil {
			b = appendGroupEntry(b, groupEntryRecord, name, record)
			if x := c.ByName[name].index; x != nil {
				b = x.appendState(b)
			}
		}
	}
	return b
}

// Restore loads the output of AppendState. Empty input means an empty log.
func (c *Coordinator) Restore(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	if len(b) < 9 {
		return fmt.Errorf("stored group state (%d bytes) is truncated", len(b))
	}
	c.epochFloor = int64(binary.BigEndian.Uint64(b))
	return c.Replay(nil, b[8:])
}
