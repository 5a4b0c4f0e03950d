package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// transactionFaults are the cluster faults of transaction runs. Those that depose a leader quickly
// are listed several times.
var transactionFaults = []string{"kill", "kill", "stop", "power", "power", "blackout", "split", "cut",
	"reject", "reject", "reject", "reset", "delay", "pause", "clock", "fill", "stuck", "disk", "full",
	"flip", "flip", "move", "move", "replace"}

// chooseTransactionFaults replaces a cluster's kinds of fault. It leaves out the ones that lose
// history, because a transaction may then be applied in part.
func (r *transactionRun) chooseTransactionFaults() {
	if r.world.cluster == nil {
		r.losses = 2 // one node has no quorum to make up for a missing fsync
		if len(r.plan.ends) == 0 {
			r.plan.ends = []string{"power"}
		}
		return
	}
	names := transactionFaults
	if r.only != nil {
		names = r.only
	}
	r.kinds, r.factorMin = nil, 0
	for range 1 + r.random.IntN(4) {
		name := pick(r.world, names...)
		f := clusterFaults[slices.IndexFunc(clusterFaults, func(f clusterFault) bool { return f.name == name })]
		if name == "flip" || name == "replace" {
			r.factorMin = 3
		}
		if name == "flip" && !r.chance(4) {
			f.do = single(func(_ *cluster, n *node) { r.corruptMarker(n) })
		}
		r.kinds = append(r.kinds, f)
	}
}

func (r *transactionRun) beginTransactionFaults() {
	if r.world.cluster != nil {
		r.faults.on = true
		r.faults.later(200e6, 1500e6, r.strike)
		return
	}
	// A failed read of the only replica would make jobs dead.
	usesQueue := r.queueReader != nil ||
		slices.ContainsFunc(r.applications, func(a *application) bool { return a.kind == nativeQueue })
	r.plan.diskFaults = r.plan.diskFaults && !usesQueue
	r.faults.begin()
	if r.chance(8) {
		r.after(r.between(r.plan.time/2, r.plan.time), func() { r.corruptMarker(r.nodes[0]) })
	}
}

// strikeLeader injects a fault at a node that is handling a request. Half of the time, it only moves
// the leadership of the request's partition.
func (r *transactionRun) strikeLeader(to destination, n *node) {
	switch {
	case !r.faults.on || r.allServe() != "":
	case r.world.cluster == nil:
		if r.chance(3) {
			pick(r.world, n.kill, n.powerCut)()
		}
	case r.chance(2):
		f := pick(r.world, r.kinds...)
		r.note("fault: "+f.name, int64(n.id))
		f.do(r.cluster, n)
	default:
		number, _ := to.in(r.newestView())
		if p := r.admin.anyNode(); p != nil {
			p.ask(&proto.AlterClusterRequest{Action: proto.ClusterActionTransferLeader, Topic: to.topic,
				Partition: number, NodeID: uint32(r.other(n).id)}, func(m proto.Message, _ *proto.Error) {
				if m != nil {
					r.count(eventLeaderTransfer)
				}
			})
		}
	}
}

// endFaults heals the run, and delivers the requests that are still held in the network.
func (r *transactionRun) endFaults() {
	r.heal()
	r.messages.suspend()
	for _, a := range r.applications {
		for _, w := range a.mishaps.held {
			r.release(w)
		}
		a.mishaps.held = nil
	}
}

// corruptMarker kills a node, and corrupts a marker in its replica of an output partition. It may
// also delete the files that repeat the marker's contents, so that the node has to read it again.
func (r *transactionRun) corruptMarker(n *node) {
	if !r.faults.on {
		return
	}
	n.kill()
	o := pick(r.world, r.outputs[:]...)
	dir := format.PartitionDir(o.topic.id, core.PartitionNumber(o.number))
	r.withoutDiskFaults(n, func() {
		entries, _ := n.files.List(dir) // the node may have no replica
		var places []markerPlace
		for _, e := range entries {
			if name := path.Join(dir, e.Name); path.Ext(name) == format.LogExtension {
				places = append(places, r.findMarkers(n, name)...)
			}
		}
		if len(places) < 3 {
			return
		}
		// Corruption in the last write to a log looks like a torn write.
		place := pick(r.world, places[:len(places)-2]...)
		err := overwrite(n.files, place.file, place.at, ^place.value)
		withIndex, withState := r.chance(2), r.chance(2)
		for _, e := range entries {
			name := path.Join(dir, e.Name)
			if withIndex && name == strings.TrimSuffix(place.file, format.LogExtension)+format.IndexExtension ||
				withState && path.Ext(name) == format.StateExtension {
				err = errors.Join(err, n.files.Remove(name))
			}
		}
		if err != nil {
			r.fail("corrupt a marker on %v: %v", n, err)
		}
		r.notef("corrupt marker on %v in %s at %d; index deleted: %v, state deleted: %v", n, place.file,
			place.at, withIndex, withState)
		r.count(eventCorruptMarker)
		r.plan.flips, r.lostMarker = true, r.world.cluster == nil
		r.losses++
	})
}

// markerPlace is a byte of a marker's frame.
type markerPlace struct {
	file  string
	at    int
	value byte
}

// findMarkers returns a random byte of each marker in a segment.
func (r *transactionRun) findMarkers(n *node, file string) (places []markerPlace) {
	content, err := format.ReadFile(n.files, file, 32<<20)
	if err != nil {
		r.fail("read %s on %v: %v", file, n, err)
	}
	magic := binary.BigEndian.AppendUint32(nil, format.FrameMagic)
	for at := 0; ; at += len(magic) {
		skip := bytes.Index(content[at:], magic)
		if skip < 0 {
			return places
		}
		at += skip
		if h, _, err := format.ParseFrame(content[at:]); err == nil && h.Kind == format.FrameMarker {
			i := at + r.random.IntN(format.FrameHeaderBytes+int(h.Bytes))
			places = append(places, markerPlace{file, i, content[i]})
		}
	}
}
