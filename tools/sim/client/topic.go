package client

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Topic is the clients' view of a topic in a cluster.
type Topic struct {
	Owner       *Cluster
	Name        string
	ID          [16]byte
	Configs     []proto.TopicConfig
	Partitions  []*History
	Factor      int              // the lowest that it has had
	Level       proto.Durability // the lowest that it has had
	Expires     bool             // retention removes records
	Compacted   bool
	Grouped     bool // a group has to read all of it
	DeadLetters bool // the broker writes it
	unclean     bool // a leader did not wait for all suspect replicas
	Trimmable   bool // an operator may trim it
	Deletable   bool // an operator may delete it
	Tiered      bool // it is tiered because the run also tests tiering
	Created     bool
	Deleted     bool // or about to be
}

func (t *Topic) Set(key string, value any) {
	t.Configs = append(t.Configs, proto.TopicConfig{Key: key, Value: fmt.Sprint(value)})
}

func (c *Cluster) NewTopic() *Topic {
	t := &Topic{Owner: c, Name: fmt.Sprint(c.Prefix, len(c.Topics)), Level: proto.DurabilitySync,
		Factor: 1}
	if c.Clustered {
		t.Factor = max(c.FactorMin, world.Pick(c.World, 1, 2, 3, 3, 3, 3, 3, c.Size))
	}
	t.Resize(1 + c.Random.IntN(3))
	c.Topics = append(c.Topics, t)
	return t
}

func (c *Cluster) Create(t *Topic, then func()) {
	if t.Tiered = c.Bucket != nil && !c.OwnTiering && c != c.Operator && t.Level == proto.DurabilitySync; t.Tiered {
		t.Set("remote.storage.enable", true)
		t.Set("local.retention.bytes", 0)
	}
	c.Note(fmt.Sprint("create ", t.Name, t.Configs), int64(t.Factor))

	c.Admin.Retry(&proto.CreateTopicRequest{Name: t.Name, Partitions: uint32(len(t.Partitions)),
		Replicas: uint16(t.Factor), Configs: t.Configs}, func(m proto.Message,
		e *proto.Error) bool {
		if m == nil && (e == nil || e.Code != proto.CodeTopicExists) {
			if !c.Disrupted { // otherwise there may be too few nodes for a while
				c.Unexpected("who creates "+t.Name, e)
			}
			return false
		}
		c.LookUp(t, then)
		return true
	})
}

// Histories returns the histories of the partitions that clients write to.
func (c *Cluster) Histories() (list []*History) {
	for _, t := range c.Topics {
		if t.Created && !t.Deleted && !t.DeadLetters {
			list = append(list, t.Partitions...)
		}
	}
	return list
}

func (c *Cluster) DeleteTopic(t *Topic, then func()) {
	c.Note("delete " + t.Name)
	t.Deleted = true
	c.Admin.Retry(&proto.DeleteTopicRequest{TopicID: t.ID}, func(m proto.Message, e *proto.Error) bool {
		if m == nil && (e == nil || e.Code != proto.CodeUnknownTopic) {
			c.Unexpected("an admin that deletes "+t.Name, e)
			return false
		}
		c.Count(world.CountDeletedTopics)
		then()
		return true
	})
}

func (c *Cluster) Trim(h *History) { c.TrimTo(h, c.Between(0, h.End+1)) }

func (c *Cluster) TrimTo(h *History, before int64) {
	p := c.Admin.LeaderOf(h)
	if p == nil {
		return
	}
	h.TrimAsked = max(h.TrimAsked, before)
	p.Request(&proto.DeleteRecordsRequest{TopicID: h.Topic.ID, Partition: h.Number, LeaderEpoch: -1,
		BeforeOffset: before}, func(m proto.Message, _ *proto.Error) {
		if m == nil {
			c.Admin.Refresh(h.Topic.Name)
			return
		}
		start := m.(*proto.DeleteRecordsResponse).LogStartOffset
		if h.Ledger.Bounds(start, -1, Guarantees{}); start < before {
			h.Fail("a trim to %d returns a log that starts at %d", before, start)
		}
		c.Count(countTrims)
		h.note("trimmed", p, before)
		h.TrimDone = max(h.TrimDone, before)
	})
}

// Resize sets the number of partitions that clients know of.
func (t *Topic) Resize(partitions int) {
	for i := len(t.Partitions); i < partitions; i++ {
		t.Partitions = append(t.Partitions, &History{Cluster: t.Owner, Topic: t, Number: uint32(i),
			At: map[int64]*Batch{}})
	}
	t.Partitions = t.Partitions[:partitions]
}

// NewReplicatedTopic is like newTopic, but the topic has three replicas in a cluster.
func (c *Cluster) NewReplicatedTopic() *Topic {
	t := c.NewTopic()
	t.Factor = min(3, len(c.Nodes))
	return t
}

// NewQueueTopic returns a replicated topic for a queue group, and its dead-letter topic.
func (c *Cluster) NewQueueTopic(ackTimeoutMs int) (t, deadLetters *Topic) {
	t, deadLetters = c.NewReplicatedTopic(), c.NewReplicatedTopic()
	t.SetQueue(deadLetters, ackTimeoutMs)
	return t, deadLetters
}

func (t *Topic) SetQueue(deadLetters *Topic, ackTimeoutMs int) {
	t.Grouped, deadLetters.DeadLetters = true, true
	t.Set("dead.letter.topic", deadLetters.Name)
	t.Set("queue.max.deliveries", DeliveriesMax)
	t.Set("queue.ack.timeout.ms", ackTimeoutMs)
}

// CreateAll creates topics one after another, and waits for them.
func (c *Cluster) CreateAll(topics ...*Topic) {
	for _, t := range topics {
		c.Create(t, func() {})
		c.Await(world.HealTime, c.Changed)
	}
}

// CreateScheduled creates a topic, and returns the partition in which its scheduled messages wait.
func (c *Cluster) CreateScheduled(t *Topic) *History {
	own := c.NewTopic()
	own.Name, own.Factor, own.Expires = proto.ScheduleTopic(t.Name), t.Factor, true
	own.Resize(1)
	c.Create(t, func() { c.LookUp(own, func() {}) })
	c.Await(world.HealTime, c.Changed)
	return own.Partitions[0]
}

// LookUp waits until a node knows the topic, and learns its ID. A deleted topic may have had its name.
func (c *Cluster) LookUp(t *Topic, then func()) {
	c.Admin.Retry(&proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: []string{t.Name}},
		func(m proto.Message, _ *proto.Error) bool {
			if r, ok := m.(*proto.MetadataResponse); ok && !r.Topics[0].Error.Failed() &&
				!slices.ContainsFunc(c.Topics, func(old *Topic) bool { return old.ID == r.Topics[0].TopicID }) {
				t.ID, t.Created = r.Topics[0].TopicID, true
				then()
			}
			return t.Created
		})
}

// Configure changes one of a topic's settings.
func (c *Cluster) Configure(t *Topic, key string, value any, then func()) {
	c.Alter(t, &proto.AlterTopicRequest{Set: []proto.TopicConfig{{Key: key, Value: fmt.Sprint(value)}}}, then)
}

// Alter confirms a request, and repeats it until it has taken effect or the topic is deleted.
func (c *Cluster) Alter(t *Topic, request *proto.AlterTopicRequest, then func()) {
	request.TopicID, request.AllowDataLoss = t.ID, true
	c.Admin.Retry(request, func(m proto.Message, e *proto.Error) bool {
		// A request for more partitions is rejected if an earlier attempt has succeeded.
		done := m != nil || t.Deleted || e != nil && e.Code == proto.CodeInvalidPartitionCount
		if done {
			then()
		} else if e != nil && e.Code != proto.CodeUnknownTopic { // a lagging node may not know it yet
			c.Unexpected("an admin that alters "+t.Name, e)
		}
		return done
	})
}

// AllTopics returns the topics of all workloads.
func (r *registry) AllTopics() (list []*Topic) {
	for _, c := range r.Workloads {
		list = append(list, c.Topics...)
	}
	return list
}

// Once waits until a node's description of the cluster satisfies so.
func (c *Cluster) Once(so func(*proto.DescribeClusterResponse) bool, then func()) {
	since := c.Epoch
	c.Admin.Retry(&proto.DescribeClusterRequest{Moves: true},
		func(m proto.Message, _ *proto.Error) bool {
			r, ok := m.(*proto.DescribeClusterResponse)
			if ok {
				c.Described = r
			}
			if ok = ok && r.MetadataEpoch >= since && so(r); ok {
				then()
			}
			return ok
		})
}

// AtRest reports whether no moves are pending or waiting for room, and the metadata can survive the loss of a node.
func AtRest(r *proto.DescribeClusterResponse) bool {
	voters := 0
	for _, n := range r.Nodes {
		if !n.Heard || n.State != proto.NodeStateActive {
			return false
		}
		if n.Voter {
			voters++
		}
	}
	return voters >= 3 && len(r.Moves)+len(r.Blocked) == 0
}
