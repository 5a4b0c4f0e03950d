package tiering

import (
	"fmt"
	"math"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// tieredTopic is a topic of a tiering run.
type tieredTopic struct {
	*client.Topic
	logs      []*tieredPartition
	retention int64 // retention.ms in nanoseconds, or 0
	capped    bool  // it has retention.bytes
	enabled   bool  // the value of remote.storage.enable that was last requested
	enabledAt int64 // when tiering was last turned on again, or math.MaxInt64 if it may be off
	altering  bool
	untiered  bool                 // it is never tiered
	plain     bool                 // transactions do not write to it
	doubted   bool                 // an earlier change of the setting may still take effect
	doomed    bool                 // the operator may delete it
	start     func(t *tieredTopic) // starts its clients, also after each restore
}

func (r *Run) newTieredTopic(partitions int, start func(*tieredTopic)) *tieredTopic {
	t := &tieredTopic{Topic: r.NewTopic(), enabled: true, start: start}
	t.Factor, t.Partitions = min(t.Factor, len(r.Nodes)), t.Partitions[:min(partitions, len(t.Partitions))]
	for _, h := range t.Partitions {
		t.logs = append(t.logs, &tieredPartition{History: h, run: r, tiered: t, unsureJobs: map[int64]bool{},
			protected: progressMark{committed: -1}})
	}
	t.Set("remote.storage.enable", true)
	if r.Chance(4) {
		t.Set("local.retention.bytes", 0)
	} else {
		t.Set("local.retention.ms", r.Between(100, 800))
	}
	r.tieredTopics, r.partitions = append(r.tieredTopics, t), append(r.partitions, t.logs...)
	return t
}

// newBrokersTopic adds a topic that producers of numbered batches do not write to.
func (r *Run) newBrokersTopic(start func(*tieredTopic)) *tieredTopic {
	t := r.newTieredTopic(1, start)
	t.DeadLetters, t.logs[0].Inspect = true, func(proto.Batch) {}
	return t
}

// createTopics creates the events topic and one or two others. More would only make a run slower.
func (r *Run) createTopics() {
	r.events = r.newTieredTopic(2, r.startProducers)
	r.events.Trimmable = true
	if t := r.events; r.Chance(2) {
		t.Expires, t.retention = true, r.Between(1500, 3000)*1e6
		t.Set("retention.ms", t.retention/1e6)
	}
	kinds := []func(){r.addCompactedTopic, r.addTable, r.addStreamTopic, r.addDoomedTopic}
	if !r.losesBucket() { // their checks allow no trim
		kinds = append(kinds, r.addQueueTopic, r.addTimers, r.addCappedTopic)
	}
	if !r.wasCluster { // in a cluster, an unclean election would rightly fence it
		kinds = append(kinds, r.addWeakTopic)
	}
	for _, i := range r.Random.Perm(len(kinds))[:1+r.Random.IntN(2)] {
		kinds[i]()
	}
	if r.Seed%8 == 4 && r.timers == nil && !r.losesBucket() { // such a run is restored, which few timers would otherwise see
		r.addTimers()
	}
	if !r.Chance(3) {
		r.transactor = &transactor{Run: r, offsets: r.events.logs[0]}
	}
	for _, t := range r.tieredTopics {
		if _, internal := proto.ScheduledFor(t.Name); !internal {
			r.CreateAll(t.Topic)
		}
	}
	if r.timers != nil { // the first user of a schedule topic creates it
		r.LookUp(r.timers.waiting.Topic, func() {})
		r.Await(world.HealTime, r.Changed)
	}
	r.learnIDs()
	// A wrong URL is harmless only once the cluster has used the right one.
	r.Await(world.HealTime, r.bucketUnusable)
}

// learnIDs finds the partitions' IDs.
func (r *Run) learnIDs() {
	for _, t := range r.tieredTopics {
		for i, id := range r.partitionIDs(t.Name) {
			t.logs[i].id = id
		}
	}
}

// clusterPrefix returns the prefix of the current cluster's keys.
func (r *Run) clusterPrefix() string { return object.ClusterPrefix(r.clusterID) }

func (t *tieredTopic) compact() {
	t.Compacted = true
	t.Set("cleanup.policy", "compact")
	t.Set("segment.ms", 1000)
}

func (r *Run) addCompactedTopic() { r.newTieredTopic(1, r.startProducers).compact() }

// addWeakTopic adds a topic that may lose acknowledged batches, but never those that it has uploaded.
func (r *Run) addWeakTopic() {
	t := r.newTieredTopic(1, r.startProducers)
	t.plain, t.Level = true, world.Pick(r.World, proto.DurabilityBatch, proto.DurabilityNone)
	t.Set("durability", t.Level)

}

// startClients starts all clients, at the beginning and after each restore.
func (r *Run) startClients() {
	for _, t := range r.tieredTopics {
		if !t.Deleted {
			t.start(t)
		}
	}
	r.transactor.start()
	r.startReplays()
	r.Every(100e6, func() bool {
		for _, p := range r.partitions {
			p.checkBucket()
		}
		r.Bucket.CheckMisled()
		return true
	})
	monitor := r.NewClient("monitor")
	r.Every(400e6, func() bool {
		r.describeRemote(monitor.AnyNode(), func(string, *proto.RemotePartition) {})
		return true
	})
}

func (r *Run) startProducers(t *tieredTopic) {
	for _, h := range t.Partitions {
		r.NewProducer(h)
		if r.Chance(3) {
			r.NewConsumer(h).Follow()
		}
	}
}

// describeRemote asks a node for the status of its partitions, and checks it.
func (r *Run) describeRemote(p *client.Conn, each func(topic string, status *proto.RemotePartition)) {
	if p == nil {
		return
	}
	mayFence := r.mayFence
	p.Request(&proto.DescribeRemoteRequest{}, func(m proto.Message, _ *proto.Error) {
		response, ok := m.(*proto.DescribeRemoteResponse)
		if !ok {
			return
		}
		for _, t := range response.Topics {
			for i := range t.Partitions {
				s := &t.Partitions[i]
				if (s.Mode == "fenced" || s.FencedBy != "") && !mayFence && !r.mayFence {
					r.Fail("false alarm: %v is fenced without a clone: %s %+v", p.Node, t.Name, *s)
				}
				if s.MissingObjects > 0 && (r.Counts[eventBucketLost] == 0 || strings.HasPrefix(t.Name, r.Prefix)) {
					r.missing, r.missingAt = fmt.Sprintf("%v reports that %s is missing", p.Node, s.MissingKey), r.Clock.Elapsed
					if !r.bucketLost {
						r.Fail("%s", r.missing)
					}
				}
				each(t.Name, s)
			}
		}
	})
}

// operate trims, alters or deletes a topic, or starts an operation on the bucket.
func (r *Run) operate() {
	t := world.Pick(r.World, r.tieredTopics...)
	switch roll := r.Random.IntN(12); {
	case !r.operating:
	case roll < 3:
		r.Trim(world.Pick(r.World, r.events.Partitions...))
	case roll == 3 || !r.events.enabled && roll < 7:
		r.setTiering(r.events, !r.events.enabled)
	case roll == 4:
		if p := r.Admin.AnyNode(); p != nil {
			p.Request(&proto.AlterRemoteRequest{Action: world.Pick(r.World, proto.RemoteActionFlush, proto.RemoteActionVerify)},
				func(proto.Message, *proto.Error) {})
		}
	case t.doomed && !t.Deleted:
		r.DeleteTopic(t.Topic, func() {})
	}
}

// alterTimeout limits how long a request that got no response may still take effect.
const alterTimeout = 500e6

// setTiering turns a topic's tiering on or off.
func (r *Run) setTiering(t *tieredTopic, on bool) {
	if t.altering {
		return
	}
	r.Note(fmt.Sprint("tiering of ", t.Name, ": ", on))
	if t.altering, t.enabled, t.enabledAt = true, on, math.MaxInt64; !on {
		r.Count(eventTurnedOff)
	}
	r.Admin.Retry(&proto.AlterTopicRequest{TopicID: t.ID, TimeoutMs: alterTimeout / 1e6,
		Set: []proto.TopicConfig{{Key: "remote.storage.enable", Value: fmt.Sprint(on)}}},
		func(m proto.Message, _ *proto.Error) bool {
			t.altering, t.doubted = m == nil, t.doubted || m == nil
			if m != nil && on && !t.doubted {
				t.enabledAt = r.Clock.Elapsed
			}
			return m != nil
		})
}

func (r *Run) addDoomedTopic() {
	t := r.newTieredTopic(1, r.startProducers)
	t.doomed, t.Deletable = true, true
}
