package transactions

import (
	"bytes"
	"encoding/binary"
	"errors"
	"log/slog"
	"path"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// corruptionTarget is a kind of frame in one replica.
type corruptionTarget struct {
	node  *world.Node
	dir   string // empty if no leader is known
	kind  format.FrameKind
	event world.Counter
}

// framePosition is a frame in a segment.
type framePosition struct {
	file  string
	at    int
	kind  format.FrameKind
	frame []byte
}

// corruptSoon corrupts a frame as soon as a replica has enough of them in its segments.
func (r *Run) corruptSoon(inCoordinator bool) {
	t, found := r.chooseCorruptionTarget(inCoordinator), false
	n := t.node
	r.WithoutDiskFaults(n, func() { found = len(r.findFrames(t)) > 0 })
	switch {
	case !r.FaultsOn:
		return
	case !found || n.State != world.NodeUp:
		r.After(30e6, func() { r.corruptSoon(inCoordinator) })
		return
	case r.Chance(4):
		n.Kill()
	default:
		n.Stop()
	}
	n.KeptDown = true
	r.Every(10e6, func() bool {
		if n.KeptDown = n.State != world.NodeDown && r.FaultsOn; !n.KeptDown && r.FaultsOn {
			r.corruptFrame(t)
			if r.Chance(2) {
				r.restartOnceUp(n)
			}
		}
		return n.KeptDown
	})
}

// restartOnceUp stops a node right after its next startup. It then has a new state file, but may not
// have repaired its replica yet.
func (r *Run) restartOnceUp(n *world.Node) {
	r.Every(20e6, func() bool {
		up := n.State == world.NodeUp
		if up && r.FaultsOn {
			n.Stop()
		}
		return !up
	})
}

// chooseCorruptionTarget chooses a coordinator's entries or a partition's markers. On a single node,
// it spares the input topic.
func (r *Run) chooseCorruptionTarget(inCoordinator bool) corruptionTarget {
	t := corruptionTarget{node: world.Pick(r.World, r.Nodes...), kind: format.FrameMarker, event: eventCorruptMarker}
	to := client.NativePartition(world.Pick(r.World, r.outputs[:]...).History)
	if inCoordinator {
		to, t.kind, t.event = world.Pick(r.World, r.applications...).newest.coordinator(), format.FrameState, eventCorruptDecision
	} else if r.Clustered && r.Chance(4) {
		to = client.NativePartition(world.Pick(r.World, r.inputs.Partitions...))
	}
	view := r.NewestView()
	if number, leader := to.In(view); leader != 0 {
		t.dir = format.PartitionDir(view.TopicByName(to.Topic).ID, core.PartitionNumber(number))
		if r.Chance(2) {
			t.node = r.Nodes[leader-1]
		}
	}
	return t
}

// corruptFrame corrupts a frame while its node is down. It may also delete the
// files that repeat the frame's contents, so that the node has to read it again.
func (r *Run) corruptFrame(t corruptionTarget) {
	n := t.node
	r.WithoutDiskFaults(n, func() {
		positions := r.findFrames(t)
		if len(positions) == 0 {
			return
		}
		position := world.Pick(r.World, world.Pick(r.World, positions...), positions[len(positions)-1])
		i := r.Random.IntN(len(position.frame))
		err := errors.Join(fault.Overwrite(n.Files, position.file, position.at+i, ^position.frame[i]),
			corruptInJournal(n.Files, position.frame, i))
		withIndex, withState := r.Chance(2), !r.Chance(3)
		entries, _ := n.Files.List(t.dir)
		for _, e := range entries {
			name := path.Join(t.dir, e.Name)
			if withIndex && name == strings.TrimSuffix(position.file, format.LogExtension)+format.IndexExtension ||
				withState && path.Ext(name) == format.StateExtension {
				err = errors.Join(err, n.Files.Remove(name))
			}
		}
		if withState && !r.Clustered { // as an operator would, to open a compacted partition
			err = errors.Join(err, format.WriteFile(n.Files, path.Join(t.dir, segment.LostStateName), nil, true),
				n.Files.SyncDir(t.dir))
		}
		if err != nil {
			r.Fail("corrupt a frame on %v: %v", n, err)
		}
		r.notef("corrupt frame of kind %d on %v in %s at %d; index deleted: %v, state deleted: %v", t.kind, n,
			position.file, position.at+i, withIndex, withState)
		r.Count(t.event)
		r.faults.ExpectCorruption()
		r.lostEntry = !r.Clustered

		r.corruptDir, r.stateDeleted = t.dir, withState
	})
}

// corruptInJournal corrupts byte i of a frame's copies in the journal, which would otherwise restore it.
func corruptInJournal(files core.FS, frame []byte, i int) error {
	names, err := fault.MetadataFiles(files, ".")
	for _, name := range names {
		if path.Ext(name) != ".jnl" {
			continue
		}
		content, failed := format.ReadFile(files, name, 32<<20)
		if at := bytes.Index(content, frame); at >= 0 {
			failed = fault.Overwrite(files, name, at+i, ^frame[i])
		}
		err = errors.Join(err, failed)
	}
	return err
}

// findFrames returns the frames that may be corrupted. It leaves out the log's last two frames,
// because corruption in the last write to a log looks like a torn write.
func (r *Run) findFrames(t corruptionTarget) (positions []framePosition) {
	magic := binary.BigEndian.AppendUint32(nil, format.FrameMagic)
	if t.dir == "" {
		return nil
	}
	entries, _ := t.node.Files.List(t.dir) // the node may have no replica
	for _, e := range entries {
		file := path.Join(t.dir, e.Name)
		if path.Ext(file) != format.LogExtension {
			continue
		}
		content, err := format.ReadFile(t.node.Files, file, 32<<20)
		if err != nil {
			r.Fail("read %s on %v: %v", file, t.node, err)
		}
		for at := 0; ; at += len(magic) {
			skip := bytes.Index(content[at:], magic)
			if skip < 0 {
				break
			}
			at += skip
			if h, _, err := format.ParseFrame(content[at:]); err == nil {
				positions = append(positions, framePosition{file, at, h.Kind, content[at:][:format.FrameHeaderBytes+h.Bytes]})
			}
		}
	}
	return slices.DeleteFunc(positions[:max(0, len(positions)-2)], func(p framePosition) bool { return p.kind != t.kind })
}

// reportedLoss reports whether a broker has warned that a transaction may be partly applied.
func (r *Run) reportedLoss() bool {
	c := &r.Counts
	return c[eventAbortInDoubt]+c[eventCoordinatorLoss]+c[eventLostHistoryAbort] > 0
}

// mayBeRetired reports whether a coordinator may have retired a producer ID, after a forced recovery or
// because it lost an entry.
func (r *Run) mayBeRetired(id core.ProducerID) bool {
	return r.issuedAt[id] < r.AbandonedAt || r.Counts[eventCoordinatorLoss] > 0
}

// watchLog counts the log lines that show what a run has covered, or that relax its checks.
func (r *Run) watchLog(_ *world.Node, line slog.Record) {
	switch line.Message {
	case world.CopiedReplica:
		r.Count(eventReplicaCopy)
	case "recovery found corrupt or missing data in a partition", "a segment file is corrupt":
		r.Counts[eventCorruptionFound] = 1
	case "a partition lost the outcome of a transaction and has aborted its part; committed messages, offsets or job acknowledgments may be missing":
		r.Count(eventAbortInDoubt)
	case "a transaction coordinator lost part of its log and has fenced its producers; recent transactions may be partly committed":
		r.Count(eventCoordinatorLoss)
	case "aborted a transaction because its coordinator's log lost history; it may be partly committed":
		r.Count(eventLostHistoryAbort)
	}
}
