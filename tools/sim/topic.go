package main

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// topic is the clients' view of a topic.
type topic struct {
	world  *world
	number int
	name   string
	id     [16]byte
	made   bool
	logs   []*plog

	level   proto.Durability // of every response since the last change; see certain
	certain bool             // no durability change is in flight or in doubt
	wasWeak bool             // has ever been below sync
	// raisedAt is when the last raise to sync was confirmed, which moves the high watermark back to
	// the synced offset. It is 0 without a raise, and math.MaxInt64 while one is in flight.
	raisedAt int64
	stamps   bool // the broker sets the timestamps
	forgets  bool // retention may remove records
	// The retention time if it is shorter than a run; otherwise 0.
	keeps    int64
	sized    bool        // retention by size may remove records
	deleting bool        // a deletion was asked for
	deleted  bool        // and may have happened
	changes  int         // durability changes in flight
	growing  bool        // a partition is being added
	queue    *queueRules // queue settings; nil until they are set
	configs  []proto.TopicConfig
}

// firm reports whether records delivered now must never be lost.
func (t *topic) firm() bool { return t.certain && t.level == proto.DurabilitySync && !t.wasWeak }

// hasNamesake reports whether another topic has had the same name.
func (t *topic) hasNamesake() bool {
	return slices.ContainsFunc(t.world.topics, func(other *topic) bool {
		return other != t && other.name == t.name
	})
}

// shaky reports whether records may be lost without a process exit: a failed write rolls back a
// topic with weaker durability.
func (t *topic) shaky() bool {
	return t.wasWeak && (t.world.plan.diskFaults || t.world.plan.fullDisk)
}

func (w *world) newTopic() *topic {
	t := &topic{world: w, number: len(w.topics), certain: true, level: proto.DurabilitySync}
	t.name = fmt.Sprintf("t%d", t.number)
	set := func(key, value string) {
		t.configs = append(t.configs, proto.TopicConfig{Key: key, Value: value})
	}
	switch w.random.IntN(5) {
	case 0:
		t.level = proto.DurabilityBatch
		set("durability", "batch")
		set("flush.ms", fmt.Sprint(1+w.random.IntN(500)))
	case 1:
		t.level = proto.DurabilityNone
		set("durability", "none")
	}
	t.wasWeak = t.level < proto.DurabilitySync
	if w.random.IntN(6) == 0 {
		set("message.timestamp.type", "append")
		t.stamps = true
	}
	switch w.random.IntN(7) {
	case 2, 3:
		t.forgets, t.keeps = true, 1000e6+w.random.Int64N(2000)*1e6
		set("retention.ms", fmt.Sprint(t.keeps/1e6))
	case 0:
		t.forgets = true
		set("retention.bytes", fmt.Sprint(max(1<<20, w.plan.segmentBytes*2)))
	case 1:
		set("retention.ms", "3600000") // longer than a run, so nothing may be deleted
	}
	for range 1 + w.random.IntN(3) {
		t.addLog()
	}
	w.topics = append(w.topics, t)
	return t
}

func (t *topic) addLog() *plog {
	l := &plog{world: t.world, topic: t, number: uint32(len(t.logs)), sent: map[uint32][]*attempt{}}
	t.logs = append(t.logs, l)
	t.world.ledger.logs = append(t.world.ledger.logs, l)
	return l
}

// partition returns a random existing partition, or nil.
func (w *world) partition() *plog {
	var made []*topic
	for _, t := range w.topics {
		if t.made && !t.deleting {
			made = append(made, t)
		}
	}
	if len(made) == 0 {
		return nil
	}
	t := made[w.random.IntN(len(made))]
	return t.logs[w.random.IntN(len(t.logs))]
}
