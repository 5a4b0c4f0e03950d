package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// corruptionTarget is a kind of frame in one replica.
type corruptionTarget struct {
	node  *node
	dir   string // empty if no leader is known
	kind  format.FrameKind
	event transactionEvent
}

// framePlace is a frame in a segment.
type framePlace struct {
	file  string
	at    int
	kind  format.FrameKind
	frame []byte
}

// corruptSoon corrupts a frame as soon as a replica has enough of them in its segments.
func (r *transactionRun) corruptSoon(inCoordinator bool) {
	t, found := r.chooseCorruptionTarget(inCoordinator), false
	n := t.node
	r.withoutDiskFaults(n, func() { found = len(r.findFrames(t)) > 0 })
	switch {
	case !r.faults.on:
		return
	case !found || n.state != nodeUp:
		r.after(30e6, func() { r.corruptSoon(inCoordinator) })
		return
	case r.chance(4):
		n.kill()
	default:
		n.stop()
	}
	n.held = true
	r.every(10e6, func() bool {
		if n.held = n.state != nodeDown && r.faults.on; !n.held && r.faults.on {
			r.corruptFrame(t)
			if r.chance(2) {
				r.restartOnceUp(n)
			}
		}
		return n.held
	})
}

// restartOnceUp stops a node right after its next startup. It then has a new state file, but may not
// have repaired its replica yet.
func (r *transactionRun) restartOnceUp(n *node) {
	r.every(20e6, func() bool {
		up := n.state == nodeUp
		if up && r.faults.on {
			n.stop()
		}
		return !up
	})
}

// chooseCorruptionTarget chooses a coordinator's entries or a partition's markers. On a single node,
// it spares the input topic.
func (r *transactionRun) chooseCorruptionTarget(inCoordinator bool) corruptionTarget {
	t := corruptionTarget{node: pick(r.world, r.nodes...), kind: format.FrameMarker, event: eventCorruptMarker}
	to := nativePartition(pick(r.world, r.outputs[:]...).history)
	if inCoordinator {
		to, t.kind, t.event = pick(r.world, r.applications...).newest.coordinator(), format.FrameState, eventCorruptDecision
	} else if r.world.cluster != nil && r.chance(4) {
		to = nativePartition(pick(r.world, r.inputs.partitions...))
	}
	view := r.newestView()
	if number, leader := to.in(view); leader != 0 {
		t.dir = format.PartitionDir(view.TopicByName(to.topic).ID, core.PartitionNumber(number))
		if r.chance(2) {
			t.node = r.nodes[leader-1]
		}
	}
	return t
}

// corruptFrame corrupts a frame while its node is down. It may also delete the
// files that repeat the frame's contents, so that the node has to read it again.
func (r *transactionRun) corruptFrame(t corruptionTarget) {
	n := t.node
	r.withoutDiskFaults(n, func() {
		places := r.findFrames(t)
		if len(places) == 0 {
			return
		}
		place := pick(r.world, pick(r.world, places...), places[len(places)-1])
		i := r.random.IntN(len(place.frame))
		err := errors.Join(overwrite(n.files, place.file, place.at+i, ^place.frame[i]),
			corruptInJournal(n.files, place.frame, i))
		withIndex, withState := r.chance(2), !r.chance(3)
		entries, _ := n.files.List(t.dir)
		for _, e := range entries {
			name := path.Join(t.dir, e.Name)
			if withIndex && name == strings.TrimSuffix(place.file, format.LogExtension)+format.IndexExtension ||
				withState && path.Ext(name) == format.StateExtension {
				err = errors.Join(err, n.files.Remove(name))
			}
		}
		if err != nil {
			r.fail("corrupt a frame on %v: %v", n, err)
		}
		r.notef("corrupt frame of kind %d on %v in %s at %d; index deleted: %v, state deleted: %v", t.kind, n,
			place.file, place.at+i, withIndex, withState)
		r.count(t.event)
		r.plan.flips, r.lostEntry = true, r.world.cluster == nil
		r.losses++
		r.corruptDir, r.stateDeleted = t.dir, withState
	})
}

// corruptInJournal corrupts byte i of a frame's copies in the journal, which would otherwise restore it.
func corruptInJournal(files core.FS, frame []byte, i int) error {
	names, err := metadataFiles(files, ".")
	for _, name := range names {
		if path.Ext(name) != ".jnl" {
			continue
		}
		content, failed := format.ReadFile(files, name, 32<<20)
		if at := bytes.Index(content, frame); at >= 0 {
			failed = overwrite(files, name, at+i, ^frame[i])
		}
		err = errors.Join(err, failed)
	}
	return err
}

// findFrames returns the frames that may be corrupted. It leaves out the log's last two frames,
// because corruption in the last write to a log looks like a torn write.
func (r *transactionRun) findFrames(t corruptionTarget) (places []framePlace) {
	magic := binary.BigEndian.AppendUint32(nil, format.FrameMagic)
	if t.dir == "" {
		return nil
	}
	entries, _ := t.node.files.List(t.dir) // the node may have no replica
	for _, e := range entries {
		file := path.Join(t.dir, e.Name)
		if path.Ext(file) != format.LogExtension {
			continue
		}
		content, err := format.ReadFile(t.node.files, file, 32<<20)
		if err != nil {
			r.fail("read %s on %v: %v", file, t.node, err)
		}
		for at := 0; ; at += len(magic) {
			skip := bytes.Index(content[at:], magic)
			if skip < 0 {
				break
			}
			at += skip
			if h, _, err := format.ParseFrame(content[at:]); err == nil {
				places = append(places, framePlace{file, at, h.Kind, content[at:][:format.FrameHeaderBytes+h.Bytes]})
			}
		}
	}
	return slices.DeleteFunc(places[:max(0, len(places)-2)], func(p framePlace) bool { return p.kind != t.kind })
}

// reportedLoss reports whether a broker has warned that a transaction may be partly applied.
func (r *transactionRun) reportedLoss() bool {
	c := &r.counts.transactions
	return c[eventAbortInDoubt]+c[eventCoordinatorLoss]+c[eventLostHistoryAbort] > 0
}

// mayBeRetired reports whether a coordinator may have retired a producer ID, after a forced recovery or
// because it lost an entry.
func (r *transactionRun) mayBeRetired(id core.ProducerID) bool {
	return r.issuedAt[id] < r.retiredUntil || r.counts.transactions[eventCoordinatorLoss] > 0
}
