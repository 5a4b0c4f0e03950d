package native

import (
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// applyChanges checks the permissions of each item of APPLY_CHANGES, and passes the items to the shard of the
// metadata partition as single requests.
func (s *session) applyChanges(id uint64, m *proto.ApplyChangesRequest) *proto.Error {
	epoch := s.reactor.View().Epoch()
	if m.ValidateOnly && len(m.Items) == 0 {
		return s.respond(id, &proto.ApplyChangesResponse{MetadataEpoch: epoch})
	}
	if e := checkItems(m); e != nil {
		return e
	}
	b := &mail.Batch{MetadataEpoch: m.MetadataEpoch, ValidateOnly: m.ValidateOnly, TimeoutMs: m.TimeoutMs}
	if b.MetadataEpoch == 0 && !m.ValidateOnly { // the permissions that are checked here must still apply at the commit
		b.MetadataEpoch = epoch
	}
	if m.ValidateOnly {
		s.conn.WithoutRecordingDenials(func() { s.fillBatch(b, m.Items) })
	} else {
		s.fillBatch(b, m.Items)
	}
	if m.ValidateOnly || len(b.Problems) > 0 {
		return s.forwardAdmin(id, b, m.TimeoutMs, nil)
	}
	e := s.forwardAdmin(id, b, m.TimeoutMs, s.batchChange(b))
	if e == nil && b.Access != nil {
		s.conn.BeginAccessChange()
	}
	return e
}

// checkItems rejects a malformed request. A topic or group can change only once, because its permissions and the harm
// of its change are judged by its state before the request.
func checkItems(m *proto.ApplyChangesRequest) *proto.Error {
	if size := m.Size(); size > proto.ChangesBytesMax {
		return proto.ChangesTooLarge(size)
	}
	topics, factors, groups := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for i, item := range m.Items {
		var repeated bool
		switch item.Op {
		case proto.ChangeOpCreateTopic, proto.ChangeOpAlterTopic, proto.ChangeOpDeleteTopic:
			repeated, topics[item.Name] = topics[item.Name], true
		case proto.ChangeOpSetReplicas:
			repeated, factors[item.Name] = factors[item.Name], true
		case proto.ChangeOpAlterQueue:
			repeated, groups[item.Group] = groups[item.Group], true
		}
		switch {
		case !item.Op.Valid():
			return proto.CodeInvalidRequest.Errorf("item %d has the unknown operation %d", i, uint8(item.Op))
		case item.Op == proto.ChangeOpAlterAccess && item.Access == nil:
			return proto.CodeInvalidRequest.Errorf("item %d needs the access field", i)
		case repeated:
			return proto.CodeInvalidRequest.Errorf("item %d changes the same topic or group as an earlier item: combine them", i)
		}
	}
	return nil
}

// singleRequest returns the request that a change of a topic or group stands for, or nil for any other item.
func singleRequest(item *proto.ChangeItem) proto.Message {
	switch item.Op {
	case proto.ChangeOpCreateTopic:
		return &proto.CreateTopicRequest{Name: item.Name, Partitions: item.Partitions, Replicas: item.Replicas, Configs: item.Set}
	case proto.ChangeOpAlterTopic:
		return &proto.AlterTopicRequest{Name: item.Name, Partitions: item.Partitions, Set: item.Set, Unset: item.Unset,
			AllowDataLoss: item.AllowDataLoss}
	case proto.ChangeOpDeleteTopic:
		return &proto.DeleteTopicRequest{Name: item.Name}
	case proto.ChangeOpSetReplicas:
		return &proto.AlterClusterRequest{Action: proto.ClusterActionSetFactor, Topic: item.Name, Factor: item.Replicas}
	case proto.ChangeOpAlterQueue:
		return &proto.AlterQueueRequest{Group: item.Group, Set: item.Set, Unset: item.Unset, AllowDataLoss: item.AllowDataLoss}
	}
	return nil
}

// batchChange returns the log entries of a batch, which are those of its single requests.
func (s *session) batchChange(b *mail.Batch) *change {
	c := &change{parts: []*change{}}
	for _, item := range b.Items {
		c.parts = append(c.parts, s.changeOf(item.Request))
	}
	if a, ok := b.Access.(*access.Alteration); ok {
		c.parts = append(c.parts, s.accessChange(a))
	}
	return c
}

// failureOf returns the error of a response, or the first problem that has kept a batch from taking effect.
func failureOf(a *mail.Response) *proto.Error {
	if m, ok := a.Body.(*proto.ApplyChangesResponse); ok && len(m.Problems) > 0 {
		return &m.Problems[0].Error
	}
	return a.Err
}
