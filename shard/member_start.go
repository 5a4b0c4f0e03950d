package shard

import (
	"encoding/binary"
	"errors"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/core"
)

// A member starts either from its stored log or by bootstrapping a cluster.

// ErrHasData ends the startup of a standalone broker that has topics or users and was given seeds.
var ErrHasData = errors.New("this data directory already has topics, users or grants, so it can bootstrap a cluster but cannot join one")

// open resumes from the stored state. It runs before partitions are opened.
func (m *member) open() error {
	a := m.admin
	options := &a.machine.Options
	if options.Cluster == nil {
		if m.start > 0 {
			return errors.New("this data directory belongs to a cluster node: set cluster.listen to its previous value")
		}
		return nil
	}
	m.proposed, m.heard = make(map[consensus.Token]*change), make(map[core.NodeID]int64)
	m.hears, m.gone = make(map[core.NodeID][]core.NodeID), make(map[core.NodeID]bool)
	m.start++
	options.Rules.Down = m.down
	switch {
	case m.kept.Snapshot.Index > 0:
		m.begin(m.kept)
	case options.Cluster.Seeds == 0 && len(a.metadata.Nodes()) > 0: // it was a standalone broker
		m.found()
	case !a.metadata.Unused():
		return ErrHasData
	default:
		a.metadata = cluster.NewMetadata(m.options())
		m.show()
	}
	if _, err := a.metadata.PlanRegister(options.Rules.Node, options.Incarnation); err != nil {
		return err
	}
	if err := m.checkHistory(); err != nil {
		return err
	}
	m.drawToken()
	// This must follow the bootstrap record. Otherwise a snapshot taken between the two would lack
	// the topics.
	m.records.Push(&memberRecord{value: binary.BigEndian.AppendUint64(
		[]byte{memberRecordVersion, recordStart}, m.start)})
	return nil
}

// found bootstraps a cluster from this node's metadata.
func (m *member) found() {
	options := &m.admin.machine.Options
	m.clusterID = options.Metadata.ClusterID
	state := m.admin.metadata.Clone()
	level := core.LevelCluster
	if len(state.Nodes()) == 0 { // a new data directory never needs a downgrade
		level = core.LevelNewest
	}
	for _, c := range []cluster.Command{&cluster.FeatureFinalize{Level: level},
		cluster.PlanDefaults(options.Metadata.Defaults)} {
		_, err := state.Apply(c)
		core.Assert(err == nil, "a single node must be able to bootstrap a cluster")
	}
	m.beginAlone(state, 1, 1)
}

// beginAlone starts a log from a snapshot, with this node as the only voter.
func (m *member) beginAlone(state *cluster.Metadata, index core.Index, term core.Term) {
	options := &m.admin.machine.Options
	w := &consensus.Write{Promise: consensus.Promise{Term: term, Commit: index},
		Snapshot: &consensus.Snapshot{Index: index, Term: term,
			Members: consensus.Members{Voters: []core.NodeID{options.Rules.Node}},
			State:   m.encode(state)}}
	m.write(w, false)
	m.begin(consensus.Kept{Snapshot: *w.Snapshot, Promise: w.Promise})
}

func (m *member) begin(kept consensus.Kept) {
	options := &m.admin.machine.Options
	m.group = consensus.New(consensus.Options{
		Node: options.Rules.Node, Incarnation: options.Incarnation, Start: m.start,
		Storage: m, Links: m, Machine: m,
	}, kept)
	m.marked, _ = m.group.Position()
	m.marking = m.marked
	m.show()
}
