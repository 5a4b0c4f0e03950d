package native

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// describeRemote handles DESCRIBE_REMOTE.
func (s *session) describeRemote(id uint64, m *proto.DescribeRemoteRequest) *proto.Error {
	parts := &remoteParts{session: s}
	if e := parts.selectTopics(m.Topic, m.AfterTopic, proto.RightSee); e != nil {
		return e
	}
	return parts.start(id)
}

// alterRemote handles ALTER_REMOTE.
func (s *session) alterRemote(id uint64, m *proto.AlterRemoteRequest) *proto.Error {
	if m.Action > proto.RemoteActionResume {
		return proto.CodeInvalidRequest.Errorf("invalid action %d: must be 0 (flush), 1 (verify) or 2 (resume)",
			m.Action)
	}
	resume, permission := m.Action == proto.RemoteActionResume, proto.RightManage
	if resume || m.Topic == "" {
		if e := s.conn.Allow(proto.ResourceCluster, "", proto.RightManage); e != nil {
			return e
		}
		permission = proto.RightNone
	}
	if resume && m.Topic == "" {
		return s.forwardAdmin(id, m, 0, &change{message: "the cluster's uploads were resumed", attrs: []any{"cluster", "remote"}})
	}
	parts := &remoteParts{session: s, action: m.Action}
	if e := parts.selectTopics(m.Topic, m.AfterTopic, permission); e != nil {
		return e
	}
	if resume {
		parts.change = &change{message: "a topic was told to resume its uploads", attrs: []any{"topic", m.Topic}}
	}
	return parts.start(id)
}

// remoteParts sends one shard request for each selected partition that this node leads.
type remoteParts struct {
	session *session
	action  any     // a proto.RemoteAction, or nil to describe
	change  *change // nil unless the action is audited
	all     bool    // the request named no topic
	led     []ledRemotePartition
	topics  []proto.RemoteTopic
	next    string
}

type ledRemotePartition struct {
	id    core.PartitionID
	entry *proto.RemotePartition // in topics
}

// selectTopics selects the named topic and its schedule topic, or else a page of all topics. The
// caller must have right on each, unless that is proto.RightNone.
func (r *remoteParts) selectTopics(name, after string, permission proto.Right) *proto.Error {
	s := r.session
	if name != "" {
		if resource, object, needed := remotePermission(name, permission); permission != proto.RightNone {
			if e := s.conn.Allow(resource, object, needed); e != nil {
				return e
			}
		}
		topic, e := s.reactor.Topic(name, core.TopicID{})
		if e != nil {
			return e
		}
		if scheduled := s.reactor.View().TopicByName(proto.ScheduleTopic(name)); scheduled != nil {
			r.add(scheduled)
		}
		if archive := s.reactor.View().TopicByName(core.ArchiveTopic(topic.ID)); archive != nil {
			r.add(archive)
		}
		r.add(topic)
		return nil
	}
	r.all = true
	listed := 0
	s.reactor.View().TopicsAfter(after, func(t *core.Topic) bool {
		if permission != proto.RightNone && !s.conn.May(remotePermission(t.Name, permission)) {
			return true
		}
		if listed += len(t.Partitions); listed > scatterPartsMax {
			r.next = r.topics[len(r.topics)-1].Name
			return false
		}
		r.add(t)
		return true
	})
	return nil
}

// remotePermission returns the permission that a topic's tiered storage needs. Every client may see
// the coordinators' topics, but only operators may see their keys and the bucket's errors.
func remotePermission(topic string, permission proto.Right) (proto.Resource, string, proto.Right) {
	if core.IsCoordinatorTopic(topic) && permission == proto.RightSee {
		return proto.ResourceCluster, "", proto.RightOperate
	}
	return proto.ResourceTopic, topic, permission
}

func (r *remoteParts) add(t *core.Topic) {
	reactor := r.session.reactor
	topic := proto.RemoteTopic{Name: t.Name, Enabled: t.Config.Remote.Enabled,
		PartitionCount: uint32(len(t.Partitions))}
	if name, ok := proto.ScheduledFor(t.Name); ok {
		target := reactor.View().TopicByName(name)
		topic.Enabled = target != nil && target.Config.Remote.Enabled
	} else if core.TopicReserved(t.Name) && !core.IsArchiveTopic(t.Name) {
		topic.Enabled = false
	}
	for i := range t.Partitions {
		if t.Partitions[i].Leader == reactor.settings.NodeID {
			topic.Partitions = append(topic.Partitions, proto.RemotePartition{Partition: uint32(i)})
		}
	}
	for i := range topic.Partitions {
		entry := &topic.Partitions[i]
		r.led = append(r.led, ledRemotePartition{t.Partitions[entry.Partition].ID, entry})
	}
	r.topics = append(r.topics, topic)
}

func (r *remoteParts) start(id uint64) *proto.Error {
	count := len(r.led)
	if r.action != nil && r.action != proto.RemoteActionResume {
		count++ // the last part makes the node check the bucket and the metadata snapshot
	}
	return r.session.gather(id, count, r, func() {
		// The shards act even if the client disconnects, so the entry is written before they respond.
		if r.change != nil {
			r.session.logDone(r.change)
		}
	})
}

func (r *remoteParts) build(i int, q *mail.Request) (core.ShardID, *proto.Error) {
	reactor := r.session.reactor
	if q.Kind, q.Partition = mail.RequestAdmin, core.MetadataPartition; i < len(r.led) {
		q.Kind, q.Partition, q.LeaderEpoch = mail.RequestRemote, r.led[i].id, -1
	}
	q.Wait, q.Body = reactor.settings.RequestTimeout, r.action
	return reactor.Shard(q.Partition), nil
}

func (r *remoteParts) failed(i int, e *proto.Error) {
	if i < len(r.led) {
		r.led[i].entry.Error = *e
	}
}

func (r *remoteParts) onResponse(i int, a *mail.Response) {
	if i == len(r.led) {
		return
	}
	described, ok := a.Body.(*proto.RemotePartition)
	core.Assert(ok, "a leader describes its tiered storage")
	if id := described.BlockingTransaction; id != "" && !r.session.conn.VisibleTransactions()(id) {
		described.BlockingTransaction = ""
	}
	*r.led[i].entry = *described
}

func (r *remoteParts) finish() proto.Message {
	if r.all {
		r.topics = slices.DeleteFunc(r.topics, func(t proto.RemoteTopic) bool {
			return !t.Enabled && !slices.ContainsFunc(t.Partitions, usesBucket)
		})
	}
	if r.action != nil {
		return &proto.AlterRemoteResponse{Topics: r.topics, NextTopic: r.next}
	}
	return &proto.DescribeRemoteResponse{Topics: r.topics, NextTopic: r.next}
}

func usesBucket(p proto.RemotePartition) bool { return p.Uploading || p.RemoteBytes > 0 }
