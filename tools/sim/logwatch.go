package main

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/pulsemq/pulsemq/proto"
)

// refusedPartition is logged at startup for a partition whose files cannot be read. The node serves
// its other partitions, and only a restart recovers this one.
const refusedPartition = "a partition cannot serve"

const (
	copiedReplica      = "a replica was filled by a copy"
	corruptLog         = "a log is damaged below its durable point"
	corruptSegment     = "a sealed segment is damaged"
	abortedInDoubt     = "a partition lost the outcome of a transaction and has aborted its part; committed messages, offsets or job acknowledgments may be missing"
	fencedByCorruption = "a transaction coordinator lost part of its log and has fenced its producers; recent transactions may be partly committed"
	abortedByLostState = "aborted a transaction because its coordinator's log lost history; it may be partly committed"
)

// Only the first of these explains the others.
const (
	uncleanElection = "a partition is continuing without some of its replicas; messages may be lost"
	divergedReplica = "this replica has messages that its leader has discarded, so it will be replaced by a copy from the leader"
	setAsideReplica = "a replica has acknowledged messages that its leader lacks; it stops replicating so that they are kept"
)

// logWatch is the nodes' log handler. It adds lines to the trace and watches for reported faults.
type logWatch struct{ *node }

func (n *node) log() *slog.Logger { return slog.New(&logWatch{n}) }

// Enabled leaves debugging out.
func (l *logWatch) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo
}

// Handle records a log line.
func (l *logWatch) Handle(_ context.Context, r slog.Record) error {
	if r.Level >= slog.LevelWarn && l.world.plan.diskFaults {
		l.world.faults.injected.surfaced++
	}
	switch c := l.world.cluster; {
	case r.Message == refusedPartition:
		if l.refused = l.life; c != nil && c.healed && c.plan.flips {
			c.removeDamaged(l.node, r)
		}
	case r.Message == recoveredMetadata:
		l.world.faults.injected.recoveries++
	case r.Message == quarantinedLog:
		l.world.faults.injected.quarantined++
	case r.Message == deletedReplica:
		l.world.faults.injected.deletedReplicas++
	case r.Message == copiedReplica && l.world.transactions != nil:
		l.world.counts.transactions[eventReplicaCopy]++
	case r.Message == copiedReplica && l.world.tiering != nil:
		l.world.tiering.sawCopy()
	case (r.Message == corruptLog || r.Message == corruptSegment) && l.world.transactions != nil:
		l.world.counts.transactions[eventCorruptionFound] = 1
	case r.Message == abortedInDoubt:
		l.world.counts.transactions[eventAbortInDoubt]++
	case r.Message == fencedByCorruption:
		l.world.counts.transactions[eventCoordinatorLoss]++
	case r.Message == abortedByLostState:
		l.world.counts.transactions[eventLostHistoryAbort]++
	case r.Message == uncleanElection:
		c.topicOf(r).unclean = true
	case (r.Message == divergedReplica || r.Message == setAsideReplica) && !c.topicOf(r).mayDiverge():
		c.fail("%v has committed entries of %s that its leader lacks", l.node, c.topicOf(r).name)
	case r.Message == setAsideReplica: // the topic's durability was raised after the election
		c.after(1e6, func() { c.allowCopy(c.topicOf(r)) })
	}
	l.world.note(r.Message, int64(l.id))
	if l.world.trace.loud {
		fmt.Print("             ")
		r.Attrs(func(a slog.Attr) bool { fmt.Print(" ", a); return true })
		fmt.Println()
	}
	return nil
}

// mayDiverge reports whether an unclean election explains a diverged replica. Nothing explains one
// on a topic that was always sync.
func (t *clusterTopic) mayDiverge() bool { return t.unclean && t.level != proto.DurabilitySync }

// WithAttrs and WithGroup change nothing here.
func (l *logWatch) WithAttrs([]slog.Attr) slog.Handler { return l }
func (l *logWatch) WithGroup(string) slog.Handler      { return l }

// topicOf returns the topic named in a log line.
func (c *cluster) topicOf(r slog.Record) *clusterTopic {
	for a := range r.Attrs {
		for _, t := range c.topics {
			if a.Key == "topic" && a.Value.String() == t.name {
				return t
			}
		}
	}
	return &clusterTopic{name: groupsTopic}
}
