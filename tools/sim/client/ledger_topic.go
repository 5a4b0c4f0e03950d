package client

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// LedgerTopic is a ledger's view of a topic.
type LedgerTopic struct {
	*Topic
	ledger *Ledger
	number int
	Logs   []*LedgerLog

	Current proto.Durability // of every response since the last change; see certain
	Certain bool             // no durability change is in flight or in doubt
	// RaisedAt is when the last raise to sync was confirmed, which moves the high watermark back to
	// the synced offset. It is 0 without a raise, and math.MaxInt64 while one is in flight.
	RaisedAt int64
	Keeps    int64       // the retention time if it is shorter than a run; otherwise 0
	Sized    bool        // retention by size may remove records
	Queue    *QueueRules // queue settings; nil until they are set
}

// WasWeak reports whether the topic has ever been below sync.
func (t *LedgerTopic) WasWeak() bool { return t.Level < proto.DurabilitySync }

// firm reports whether records delivered now must never be lost.
func (t *LedgerTopic) firm() bool { return t.Certain && !t.WasWeak() }

// HasNamesake reports whether another topic has had the same name.
func (t *LedgerTopic) HasNamesake() bool {
	return slices.ContainsFunc(t.ledger.Topics, func(other *LedgerTopic) bool {
		return other != t && other.Name == t.Name
	})
}

// Shaky reports whether records may be lost without a process exit: a failed write rolls back a
// topic with weaker durability.
func (t *LedgerTopic) Shaky() bool {
	return t.WasWeak() && (t.ledger.Plan.DiskFaults || t.ledger.Plan.FullDisk)
}

// Track adds a topic to the ledger.
func (l *Ledger) Track(of *Topic) *LedgerTopic {
	t := &LedgerTopic{Topic: of, ledger: l, number: len(l.Topics), Current: of.Level, Certain: true}
	l.Topics = append(l.Topics, t)
	for _, h := range of.Partitions {
		t.AddLog(h)
	}
	return t
}

func (t *LedgerTopic) AddLog(h *History) {
	h.Ledger = &LedgerLog{World: t.ledger.World, History: h, Topic: t, Number: h.Number, sent: map[uint32][]*Batch{}}
	t.Logs, t.ledger.Logs = append(t.Logs, h.Ledger), append(t.ledger.Logs, h.Ledger)
}

// LogOf returns a partition, or nil if the clients don't know it yet.
func (l *Ledger) LogOf(id [16]byte, number uint32) *LedgerLog {
	for _, t := range l.Topics {
		if t.Created && t.ID == id && int(number) < len(t.Logs) {
			return t.Logs[number]
		}
	}
	return nil
}

// QueueRules holds a topic's queue settings.
type QueueRules struct {
	Ready       bool   // the broker has confirmed the settings
	Limit       uint32 // maximum deliveries; 0 means unlimited
	Timeout     int64
	Window      int
	Relaxed     bool
	DeadLetters bool // dead records go to the dead-letter topic
}
