package main

import (
	"fmt"
	"math"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/object"
)

// tieredTopic is a topic of a tiering run.
type tieredTopic struct {
	*clusterTopic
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

func (r *tieringRun) newTieredTopic(partitions int, start func(*tieredTopic)) *tieredTopic {
	t := &tieredTopic{clusterTopic: r.newTopic(), enabled: true, start: start}
	t.factor, t.partitions = min(t.factor, len(r.nodes)), t.partitions[:min(partitions, len(t.partitions))]
	for _, h := range t.partitions {
		t.logs = append(t.logs, &tieredPartition{history: h, run: r, tiered: t, unsureJobs: map[int64]bool{},
			protected: progressMark{committed: -1}})
	}
	t.set("remote.storage.enable", true)
	if r.chance(4) {
		t.set("local.retention.bytes", 0)
	} else {
		t.set("local.retention.ms", r.between(100, 800))
	}
	r.tieredTopics, r.partitions = append(r.tieredTopics, t), append(r.partitions, t.logs...)
	return t
}

// newBrokersTopic adds a topic that producers of numbered batches do not write to.
func (r *tieringRun) newBrokersTopic(start func(*tieredTopic)) *tieredTopic {
	t := r.newTieredTopic(1, start)
	t.letters, t.logs[0].inspect = true, func(proto.Batch) {}
	return t
}

// createTopics creates the events topic and one or two others. More would only make a run slower.
func (r *tieringRun) createTopics() {
	r.events = r.newTieredTopic(2, r.startProducers)
	if t := r.events; r.chance(2) {
		t.forgets, t.retention = true, r.between(1500, 3000)*1e6
		t.set("retention.ms", t.retention/1e6)
	}
	kinds := []func(){r.addCompactedTopic, r.addTable, r.addStreamTopic, r.addQueueTopic, r.addTimers,
		r.addCappedTopic, func() { r.newTieredTopic(1, r.startProducers).doomed = true }}
	if !r.clustered { // in a cluster, an unclean election would rightly fence it
		kinds = append(kinds, r.addWeakTopic)
	}
	for _, i := range r.random.Perm(len(kinds))[:1+r.random.IntN(2)] {
		kinds[i]()
	}
	if !r.chance(3) {
		r.transactor = &transactor{tieringRun: r, offsets: r.events.logs[0]}
	}
	for _, t := range r.tieredTopics {
		if _, internal := proto.ScheduledFor(t.name); !internal {
			r.create(t.clusterTopic, func() {})
			r.await(clusterHealTime, r.changed)
		}
	}
	r.timers.findTopic()
	r.learnIDs()
	// A wrong URL is harmless only once the cluster has used the right one.
	r.await(clusterHealTime, r.bucketUnusable)
}

// learnIDs finds the partitions' IDs.
func (r *tieringRun) learnIDs() {
	for _, t := range r.tieredTopics {
		for i, id := range r.partitionIDs(t.name) {
			t.logs[i].id = id
		}
	}
}

// clusterPrefix returns the prefix of the current cluster's keys.
func (r *tieringRun) clusterPrefix() string { return object.ClusterPrefix(r.clusterID) }

func (t *tieredTopic) compact() {
	t.compacted = true
	t.set("cleanup.policy", "compact")
	t.set("segment.ms", 1000)
}

func (r *tieringRun) addCompactedTopic() { r.newTieredTopic(1, r.startProducers).compact() }

// addWeakTopic adds a topic that may lose acknowledged batches, but never those that it has uploaded.
func (r *tieringRun) addWeakTopic() {
	t := r.newTieredTopic(1, r.startProducers)
	t.plain, t.level = true, pick(r.world, proto.DurabilityBatch, proto.DurabilityNone)
	t.set("durability", t.level)
	r.losses += 2 // a single broker's faults don't count them
}

// startClients starts all clients, at the beginning and after each restore.
func (r *tieringRun) startClients() {
	for _, t := range r.tieredTopics {
		if !t.deleted {
			t.start(t)
		}
	}
	r.transactor.start()
	r.startReplays()
	r.every(100e6, func() bool {
		for _, p := range r.partitions {
			p.checkBucket()
		}
		r.bucket.checkMisled()
		return true
	})
	monitor := r.newClient("monitor")
	r.every(400e6, func() bool {
		r.describeRemote(monitor.anyNode(), func(string, *proto.RemotePartition) {})
		return true
	})
}

func (r *tieringRun) startProducers(t *tieredTopic) {
	for _, h := range t.partitions {
		r.newWriter(h)
		if r.chance(3) {
			r.newReader(h).follow()
		}
	}
}

// describeRemote asks a node for the status of its partitions, and checks it.
func (r *tieringRun) describeRemote(p *peer, each func(topic string, status *proto.RemotePartition)) {
	if p == nil {
		return
	}
	mayFence := r.mayFence
	p.ask(&proto.DescribeRemoteRequest{}, func(m proto.Message, _ *proto.Error) {
		response, ok := m.(*proto.DescribeRemoteResponse)
		if !ok {
			return
		}
		for _, t := range response.Topics {
			for i := range t.Partitions {
				s := &t.Partitions[i]
				if (s.Mode == "fenced" || s.FencedBy != "") && !mayFence && !r.mayFence {
					r.fail("false alarm: %v is fenced without a clone: %s %+v", p.node, t.Name, *s)
				}
				if s.MissingObjects > 0 {
					r.fail("%v reports that %s is missing", p.node, s.MissingKey)
				}
				each(t.Name, s)
			}
		}
	})
}

// operate trims, alters or deletes a topic, or starts an operation on the bucket.
func (r *tieringRun) operate() {
	t := pick(r.world, r.tieredTopics...)
	switch roll := r.random.IntN(12); {
	case !r.operating:
	case roll < 3:
		r.trim(pick(r.world, r.events.partitions...))
	case roll == 3 || !r.events.enabled && roll < 7:
		r.setTiering(r.events, !r.events.enabled)
	case roll == 4:
		if p := r.admin.anyNode(); p != nil {
			p.ask(&proto.AlterRemoteRequest{Action: pick(r.world, proto.RemoteActionFlush, proto.RemoteActionVerify)},
				func(proto.Message, *proto.Error) {})
		}
	case t.doomed && !t.deleted:
		t.deleted = true
		r.deleteTopic(t.clusterTopic)
	}
}

// alterTimeout limits how long a request that got no response may still take effect.
const alterTimeout = 500e6

// setTiering turns a topic's tiering on or off.
func (r *tieringRun) setTiering(t *tieredTopic, on bool) {
	if t.altering {
		return
	}
	r.note(fmt.Sprint("tiering of ", t.name, ": ", on))
	if t.altering, t.enabled, t.enabledAt = true, on, math.MaxInt64; !on {
		r.count(eventTurnedOff)
	}
	r.admin.insist(&proto.AlterTopicRequest{TopicID: t.id, TimeoutMs: alterTimeout / 1e6,
		Set: []proto.TopicConfig{{Key: "remote.storage.enable", Value: fmt.Sprint(on)}}},
		func(m proto.Message, _ *proto.Error) bool {
			t.altering, t.doubted = m == nil, t.doubted || m == nil
			if m != nil && on && !t.doubted {
				t.enabledAt = r.clock.monotonic
			}
			return m != nil
		})
}
