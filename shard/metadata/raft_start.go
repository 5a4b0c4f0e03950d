package metadata

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/core"
)

// A Raft node starts either from its stored log or by bootstrapping a cluster.

// ErrHasData ends the startup of a standalone broker that has topics or users and was given seeds.
var ErrHasData = errors.New("this data directory already has topics, users or grants, so it can bootstrap a cluster but cannot join one")

// errBucketNotShared ends the startup of a standalone broker that would lose its default bucket by
// becoming a cluster node.
var errBucketNotShared = errors.New("this broker uses tiered storage, and a cluster has no default bucket: copy the contents of the data directory's " +
	core.RemoteDir + " directory to a place that every node can reach, and set remote.url to that place; nothing was changed")

// open resumes from the stored state. It runs before partitions are opened.
func (rn *raftNode) open() error {
	s := rn.service
	options := &rn.shard.Options
	if options.Cluster == nil {
		if rn.startCount > 0 {
			return errors.New("this data directory belongs to a cluster node: set cluster.listen to the address that the node used before")
		}
		return nil
	}
	rn.startedAt = make(map[core.NodeID]int64)
	rn.proposed = make(map[consensus.Token]*change)
	rn.startCount++
	options.Rules.Down, options.Rules.Usage = rn.peers.Down, cluster.Usage{}
	options.Rules.Slow = rn.isDemoted
	switch {
	case rn.persisted.Snapshot.Index > 0:
		rn.startGroup(rn.persisted)
	case options.Cluster.Seeds == 0 && len(s.state.Nodes()) > 0: // it was a standalone broker
		if s.state.Tiering() && options.Metadata.NoBucket {
			return errBucketNotShared
		}
		rn.bootstrap()
	case !s.state.Unused():
		return ErrHasData
	default:
		s.state = cluster.NewMetadata(rn.options())
		rn.publishMembers()
	}
	if _, err := s.state.PlanRegister(options.Rules.Node, options.DirectoryID); err != nil {
		return err
	}
	if err := rn.checkHistory(); err != nil {
		return err
	}
	rn.generateToken()
	// The start record must follow the bootstrap record in the log. In the opposite order, a
	// snapshot taken between the two records would lack the topics.
	rn.unwritten.Push(&raftRecord{value: binary.BigEndian.AppendUint64(
		[]byte{raftRecordVersion, recordStart}, rn.startCount)})
	return nil
}

// bootstrapEmpty starts a new cluster with the other seeds, which have no cluster either. Without
// them, this node can't tell a new installation from a lost disk, so it needs the operator's permission.
func (rn *raftNode) bootstrapEmpty(others []core.NodeID) {
	rn.aloneAndEmpty = len(others) == 0
	mode := rn.shard.Options.Cluster.BootstrapIfEmpty
	if mode == core.BootstrapNever || rn.aloneAndEmpty && mode != core.BootstrapAlone {
		return
	}
	rn.expected = slices.Compact(slices.Sorted(slices.Values(others)))
	rn.expectVoters()
	rn.bootstrap()
}

// bootstrap starts a new cluster from this node's metadata.
func (rn *raftNode) bootstrap() {
	options := &rn.shard.Options
	rn.clusterID = options.Metadata.ClusterID
	state := rn.service.state.Clone()
	level := core.LevelCluster
	if len(state.Nodes()) == 0 { // a new data directory never needs a downgrade
		level = core.LevelNewest
	}
	apply := func(c cluster.Command) cluster.Change {
		change, err := state.Apply(c)
		core.Assert(err == nil, "a single node must be able to bootstrap a cluster")
		return change
	}
	if state.RetentionUnrecorded() { // the configuration has changed along with cluster.listen
		rn.service.logKeptDefaults(apply(new(state.ConfiguredRetention())).Kept)
	}
	apply(&cluster.FeatureFinalize{Level: level})
	if c := state.PlanMissingDefaults(options.Metadata.Defaults); c != nil {
		apply(c)
	}
	rn.startAsOnlyVoter(state, 1, 1)
}

// startAsOnlyVoter starts a log from a snapshot, with this node as the only voter.
func (rn *raftNode) startAsOnlyVoter(state *cluster.Metadata, index core.Index, term core.Term) {
	options := &rn.shard.Options
	w := &consensus.Write{HardState: consensus.HardState{Term: term, Commit: index},
		Snapshot: &consensus.Snapshot{Index: index, Term: term,
			Members: consensus.Members{Voters: []core.NodeID{options.Rules.Node}},
			State:   rn.encode(state)}}
	rn.write(w, false)
	rn.startGroup(consensus.Stored{Snapshot: *w.Snapshot, HardState: w.HardState})
}

func (rn *raftNode) startGroup(kept consensus.Stored) {
	options := &rn.shard.Options
	rn.group = consensus.New(consensus.Options{
		Node: options.Rules.Node, DirectoryID: options.DirectoryID, Start: rn.startCount,
		Storage: rn, Links: rn, Machine: rn, Distrusted: options.Cluster.DistrustUntil != 0,
	}, kept)
	rn.appliedIndex, _ = rn.group.Position()
	rn.appliedIndexQueued = rn.appliedIndex
	rn.publishMembers()
}
