package world

import (
	"context"
	"fmt"
	"log/slog"
)

// UnreadablePartition is logged at startup for a partition whose files cannot be read. The node serves
// its other partitions, and a retry, a restart or a replacement recovers this one.
const UnreadablePartition = "a partition is unavailable, because it cannot be opened"

// ReplacedReplica is logged when such a partition's replica starts over.
const ReplacedReplica = "quarantined a replica that cannot be opened; it will be copied from its leader"

// CopiedReplica is logged by a follower that has installed a copy.
const CopiedReplica = "installed a copy of a partition from another node"

// loggedEvents are the log lines that show that a fault has taken effect.
var loggedEvents = map[string]Counter{
	ReplacedReplica: countReplacedReplicas,
	CopiedReplica:   countCopiedReplicas,
	"recovered the metadata from the other nodes":                                        CountRecoveries,
	"quarantined the files of a log that cannot be opened":                               CountQuarantined,
	"deleting an outdated replica to free disk space; it will be copied from its leader": CountDeletedReplicas,
}

// logWatch is the nodes' log handler. It adds lines to the trace and watches for reported faults.
type logWatch struct{ *Node }

func (n *Node) Log() *slog.Logger { return slog.New(&logWatch{n}) }

// Enabled leaves debugging out.
func (l *logWatch) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo
}

// Handle records a log line.
func (l *logWatch) Handle(_ context.Context, r slog.Record) error {
	if r.Level >= slog.LevelWarn && l.World.Plan.DiskFaults {
		l.World.Count(countSurfaced)
	}
	if r.Message == UnreadablePartition {
		l.RejectedIn = l.Life
	}
	if r.Message == ReplacedReplica {
		l.World.Losses++ // like a replaced disk
	}
	if event, ok := loggedEvents[r.Message]; ok {
		l.World.Count(event)
	}
	l.checkVerdict(r)
	for _, hook := range l.World.OnLog {
		hook(l.Node, r)
	}
	l.World.Note(r.Message, int64(l.ID))
	if l.World.Trace.Loud {
		fmt.Print("             ")
		r.Attrs(func(a slog.Attr) bool { fmt.Print(" ", a); return true })
		fmt.Println()
	}
	return nil
}

// WithAttrs and WithGroup change nothing here.
func (l *logWatch) WithAttrs([]slog.Attr) slog.Handler { return l }
func (l *logWatch) WithGroup(string) slog.Handler      { return l }
