package metadata

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// pendingRead is a request that waits until this node has applied all earlier changes, as with
// Raft's ReadIndex.
type pendingRead struct {
	port.RequestTimeout
	token consensus.Token
}

// raftResult is the outcome of a proposal or of a pending read.
type raftResult struct {
	token   consensus.Token
	outcome consensus.Outcome
}

// propose proposes a change to the group, or queues it until there is a leader. It never fails.
func (rn *raftNode) propose(c *change) *proto.Error {
	if c.deadline == 0 {
		c.deadline = rn.shard.Now + int64(rn.shard.Options.RequestTimeout)
	}
	token, err := consensus.Token(0), error(consensus.ErrNoLeader)
	if rn.group != nil {
		command := c.command
		if c.guard != nil {
			command = &cluster.Guarded{Guard: *c.guard, Command: command}
		}
		token, err = rn.group.Propose(cluster.AppendCommand(nil, command))
	}
	if err != nil {
		rn.retries = append(rn.retries, c)
		return nil
	}
	rn.proposed[token] = c
	return nil
}

func (rn *raftNode) pending() iter.Seq[*change] {
	var changes []*change
	for _, token := range slices.Sorted(maps.Keys(rn.proposed)) {
		changes = append(changes, rn.proposed[token])
	}
	return slices.Values(append(changes, rn.retries...))
}

// retryPending proposes the waiting changes and confirms the pending reads, once there is a leader.
func (rn *raftNode) retryPending() {
	status := rn.group.Status()
	if status.Leader == 0 || len(rn.retries) == 0 && len(rn.pendingReads) == 0 {
		return
	}
	if status.Term != rn.readTerm {
		rn.readTerm = status.Term
		for _, r := range rn.pendingReads {
			r.token = 0 // the former leader may never answer
		}
	}
	retries := rn.retries
	rn.retries = nil
	for _, c := range retries {
		if c.deadline < rn.shard.Now {
			rn.failUnknown(c)
			continue
		}
		_ = rn.propose(c) // never fails
	}
	for _, r := range rn.pendingReads {
		if r.token == 0 {
			r.token, _ = rn.group.ReadIndex()
		}
	}
}

// failUnknown fails a change whose outcome is unknown.
func (rn *raftNode) failUnknown(c *change) {
	if _, ok := c.command.(*cluster.NodeStart); !ok { // a registration is retried instead
		c.fail(port.ErrTimedOutRequest)
	}
}

// admit holds a request until this node has applied all earlier changes.
func (rn *raftNode) admit(r mail.Request) {
	if rn.waitingLike(&r) >= changesMax {
		rn.shard.Reject(&r, errOverloaded)
		return
	}
	if rn.leftBehind {
		rn.shard.Reject(&r, mail.ErrLeftBehind)
		return
	}
	if body, ok := r.Body.(*proto.AlterClusterRequest); ok && body.ValidateOnly && rn.stale != "" {
		rn.shard.Reject(&r, proto.CodeNotLeader.Errorf("node %d cannot plan the change because %s; nothing was changed (see pulsectl cluster health)",
			rn.shard.Options.Rules.Node, rn.stale))
		return
	}
	waiting := new(pendingRead)
	rn.shard.StartTimeout(&waiting.RequestTimeout, &r)
	rn.pendingReads = append(rn.pendingReads, waiting)
}

// waitingLike counts the held requests that share a limit with r. Confirmations have a limit of their own, because
// any client may cause them, and they must not crowd out an administrator's changes.
func (rn *raftNode) waitingLike(r *mail.Request) (count int) {
	for _, held := range rn.pendingReads {
		if isConfirmation(&held.Request) == isConfirmation(r) {
			count++
		}
	}
	return count
}

// isConfirmation reports whether a request only asks for the newest metadata.
func isConfirmation(r *mail.Request) bool {
	switch r.Body.(type) {
	case *mail.MetadataEpoch, *mail.ConfirmLeaders:
		return true
	}
	return false
}

// rejectReads rejects the requests that admit holds.
func (rn *raftNode) rejectReads(err *proto.Error) {
	for _, r := range rn.pendingReads {
		if r.Stop() {
			rn.shard.Reject(&r.Request, err)
		}
	}
	rn.pendingReads = nil
}

// Done records the outcome of a proposal or a ReadIndex request.
func (rn *raftNode) Done(token consensus.Token, o consensus.Outcome) {
	rn.results = append(rn.results, raftResult{token, o})
}

// handleResult resumes the read or the change that waited for a result.
func (rn *raftNode) handleResult(e raftResult) {
	delete(rn.inFlight, e.token)
	i := slices.IndexFunc(rn.pendingReads, func(r *pendingRead) bool { return r.token == e.token })
	if i >= 0 {
		r := rn.pendingReads[i]
		if e.outcome.Verdict != consensus.Committed && !r.Expired() {
			r.token = 0 // retry the confirmation
			return
		}
		rn.pendingReads = slices.Delete(rn.pendingReads, i, i+1)
		if r.Stop() {
			rn.service.handle(&r.Request)
		}
		return
	}
	c := rn.proposed[e.token]
	if c == nil {
		return
	}
	delete(rn.proposed, e.token)
	switch e.outcome.Verdict {
	case consensus.Unknown:
		rn.failUnknown(c)
	case consensus.Rejected:
		rn.retries = append(rn.retries, c)
	default:
		applied, _ := e.outcome.Result.(*change)
		switch {
		case applied == nil:
			rn.failUnknown(c)
		case applied.rejection != nil:
			if create, ok := c.command.(*cluster.TopicCreate); ok {
				rn.service.onceVisible(create.Name, func() { c.fail(applied.rejection) })
			} else {
				c.fail(applied.rejection)
			}
		case applied.finished:
			rn.awaitPropagation(c, applied.outcome.Epoch)
		default:
			applied.proposal = c
		}
	}
}

// Apply applies a command that the group has committed.
func (rn *raftNode) Apply(index core.Index, b []byte) any {
	s := rn.service
	command, err := cluster.ParseCommand(b)
	if err != nil {
		s.host.Fail(fmt.Errorf("metadata entry %d: %w", index, err))
		return nil
	}
	registered := Registered(s.state, &rn.shard.Options)
	outcome, rejection := s.state.Apply(command)
	if !s.opened {
		return nil
	}
	c := &change{service: s, command: command, outcome: outcome, rejection: rejection, index: index,
		responded: true}
	if rejection == nil {
		if start, ok := command.(*cluster.NodeStart); ok {
			rn.startedAt[start.Node] = rn.shard.Now
		}
		c.state = s.cloneState()
		if outcome.Defaults || !registered && Registered(c.state, &rn.shard.Options) {
			c.outcome.Partitions = PartitionIDs(c.state)
		}
		s.queued.Push(c)
	} else { // the epoch has advanced anyway, and without a new view, the reactors would seem out of date
		s.queued.Push(&change{service: s, state: s.cloneState(), index: index, responded: true})
	}
	rn.publishMembers()
	return c
}

func (rn *raftNode) committed(c *change) bool { return c.index <= rn.appliedIndex }

// apply never rejects a change, because Apply has already applied its command to the state.
func (rn *raftNode) apply(c *change) bool {
	for _, effect := range c.outcome.ByTopic() {
		switch topic := effect.Topic; {
		case topic == nil:
		case effect.Deleted:
			c.sendDeletion(&effect)
		default:
			for i := range topic.Partitions {
				c.outcome.Partitions = append(c.outcome.Partitions, topic.Partitions[i].ID)
			}
		}
	}
	for _, topic := range c.outcome.Tiered {
		for i := range topic.Partitions {
			c.outcome.Partitions = append(c.outcome.Partitions, topic.Partitions[i].ID)
		}
	}
	if Registered(c.state, &rn.shard.Options) {
		c.unsent = append(c.unsent,
			commandRange{mail.MessageAssignPartition, nil, 0, len(c.outcome.Partitions)})
	}
	return true
}

func (rn *raftNode) finish(c *change) {
	rn.service.publish(c.state)
	c.finished = true
	if c.proposal != nil {
		rn.awaitPropagation(c.proposal, c.outcome.Epoch)
	}
}

// complete queues the next follow-up command of a change. If none is left, it responds to the
// requester.
func (rn *raftNode) complete(c *change) {
	if len(c.followUps) == 0 {
		c.respond(nil)
		return
	}
	c.command, c.followUps, c.guard = c.followUps[0], c.followUps[1:], nil
	rn.retries = append(rn.retries, c)
}

// cloneState returns a copy of the current metadata, which later commands don't affect.
func (s *Service) cloneState() *cluster.Metadata {
	s.state.View() // build the view once, so that the copy shares it
	return s.state.Clone()
}

// Snapshot returns the state to send to a member that is far behind.
func (rn *raftNode) Snapshot() []byte { return rn.encode(rn.service.state) }

func (rn *raftNode) encode(state *cluster.Metadata) []byte {
	id := make([]byte, clusterIDBytes)
	copy(id, clusterIDOf(rn.clusterID))
	return state.AppendSnapshot(id)
}

// clusterIDOf decodes a hexadecimal cluster ID.
func clusterIDOf(id string) []byte {
	b := make([]byte, 0, clusterIDBytes)
	_, _ = fmt.Sscanf(id, "%x", &b)
	return b
}

// Restore installs another member's snapshot and queues the resulting changes.
func (rn *raftNode) Restore(state []byte) {
	s := rn.service
	before := s.state.View()
	if len(state) < clusterIDBytes {
		s.host.Fail(errMalformedRecord)
		return
	}
	rn.clusterID = fmt.Sprintf("%x", state[:clusterIDBytes])
	s.state = cluster.NewMetadata(rn.options())
	if err := s.state.Restore(state[clusterIDBytes:]); err != nil {
		s.host.Fail(err)
		return
	}
	if !s.opened {
		return
	}
	if err := s.checkJoinedLevel(); err != nil {
		s.host.Fail(err)
		return
	}
	after := s.state.View()
	enqueue := func(c cluster.Change) {
		c.Epoch = after.Epoch()
		s.queued.Push(&change{service: s, outcome: c, state: s.cloneState(), responded: true})
	}
	before.TopicsAfter("", func(t *core.Topic) bool {
		if after.TopicByID(t.ID) == nil {
			enqueue(cluster.Change{Topic: t, PartitionsBefore: len(t.Partitions), Deleted: true})
		}
		return true
	})
	enqueue(cluster.Change{Partitions: PartitionIDs(s.state)})
	rn.publishMembers()
}
