package metadata

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// inlinePartitionsMax is the size of the largest cluster whose moves are listed without a worker.
const inlinePartitionsMax = 128

// outlookJob lists the pending moves for a response.
type outlookJob struct {
	state      *cluster.Metadata
	conditions cluster.Conditions
	after      cluster.Command
	preview    func(*cluster.Metadata, cluster.Command, cluster.Conditions) cluster.Outlook
	lost       []core.NodeID // down for cluster.rebuild-after
	then       func([]proto.PartitionMove, []proto.BlockedMove)

	moves   []proto.PartitionMove
	blocked []proto.BlockedMove
}

// withOutlook calls then with the moves that would follow a command, which may be nil. In a
// large cluster, that happens in a later turn.
func (s *Service) withOutlook(after cluster.Command, then func([]proto.PartitionMove, []proto.BlockedMove)) {
	j := &outlookJob{state: s.state.Clone(), conditions: s.shard.Options.Rules.Conditions().Snapshot(s.state),
		after: after, preview: (*cluster.Metadata).Forecast, then: then}
	if c := s.shard.Options.Cluster; c != nil && c.RebuildAfter > 0 {
		for _, n := range s.state.Nodes() {
			if n.Downtime >= c.RebuildAfter {
				j.lost = append(j.lost, n.ID)
			}
		}
	}
	if s.state.Clustered() && s.state.Partitions() > inlinePartitionsMax {
		if s.shard.Ports.Workers.Submit(j) {
			return
		}
		j.preview = (*cluster.Metadata).Preview // the shard has time for only one round
	}
	j.Run()
	j.Done()
}

// Run plans the moves.
func (j *outlookJob) Run() {
	var o cluster.Outlook
	if j.after == nil {
		o = j.state.Pending(j.conditions)
		if len(j.lost) > 0 {
			o.Blocked = j.state.MovesWithout(j.lost, j.conditions).Blocked
		}
	} else {
		o = j.preview(j.state, j.after, j.conditions)
	}
	j.moves = listMoves(o.Moves)
	for _, b := range o.Blocked {
		j.blocked = append(j.blocked, proto.BlockedMove{Topic: b.Topic.Name, Partition: uint32(b.Number), Reason: b.Reason})
	}
}

// Done continues the request.
func (j *outlookJob) Done() { j.then(j.moves, j.blocked) }
