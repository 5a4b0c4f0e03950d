package main

import (
	"cmp"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// startCloneAndDelete starts a second cluster on copies of all disks, and deletes a topic in it. The
// original's clients continue, and its checks stay in force. An operator then stops the clone and
// resumes the original.
func (r *tieringRun) startCloneAndDelete() {
	r.recoverFully()
	// A resume deletes the clone's restore points before the original uploads its next one. In between,
	// a late put of an obsolete restore point would be the highest.
	healedAt := r.clock.monotonic
	r.await(clusterHealTime, func() string {
		for _, c := range r.bucket.pending {
			if c.body != nil && c.startedAt < healedAt && strings.Contains(c.key, "/point/") {
				return c.key + " is still being changed"
			}
		}
		return ""
	})
	if r.failed != nil {
		return
	}
	r.count(eventClone)
	r.mayFence, r.twin = true, r.copyCluster()
	twin := r.twin
	r.until(r.clock.monotonic+r.between(0, pick[int64](r.world, 10e6, 1e9)), nil)
	for _, n := range twin.nodes {
		if !n.leaves {
			n.start()
		}
	}
	twin.admin = twin.newClient("admin of the clone")
	victim := pick(r.world, r.tieredTopics...)
	if _, internal := proto.ScheduledFor(victim.name); internal || victim.deleted || victim.letters || victim.untiered {
		victim = r.events
	}
	twin.deleteTopic(victim.clusterTopic)
	r.await(clusterHealTime, twin.changed)
	r.until(r.clock.monotonic+2*deleteDelay, nil)
	if twin.failed != nil {
		r.fail("in the clone: %v", twin.failed)
	}
	r.stopClone()
	r.resume()
}

// copyCluster copies the disks at one moment. The copy has its own network.
func (r *tieringRun) copyCluster() *cluster {
	w := &world{seed: r.seed, random: r.random, plan: r.plan, clock: r.clock, agenda: r.agenda, trace: r.trace,
		healed: true, tiering: r}
	w.ledger, w.faults = &ledger{world: w}, &faults{world: w}
	twin := &cluster{world: w, size: r.size, credit: r.credit, topics: r.topics, views: map[uint64]string{},
		network: network{world: w, cuts: map[[2]*node]int{}, delayMax: r.network.delayMax}}
	if r.world.cluster != nil {
		w.cluster = twin
	}
	for _, n := range r.nodes {
		c := &node{world: w, id: n.id, files: n.files.Kill(r.random.Uint64())}
		c.shards, c.skew, c.leaves = n.shards, n.skew, n.leaves
		w.nodes = append(w.nodes, c)
	}
	return twin
}

func (r *tieringRun) stopClone() {
	if r.twin == nil {
		return
	}
	r.twin.losesHistory = true // this ends its clients
	for _, p := range r.twin.peers {
		p.close()
	}
	for _, n := range r.twin.nodes {
		n.held = true
		n.kill()
	}
	r.twin = nil
}

// resume does what the manual tells an operator to do, until nothing has been fenced for a while.
func (r *tieringRun) resume() {
	fencedAt, counted := r.clock.monotonic, map[string]bool{}
	var last string
	resume := func(event tieringEvent, topic string) {
		if fencedAt, last = r.clock.monotonic, cmp.Or(topic, "the cluster"); !counted[topic] {
			counted[topic] = true
			r.count(event)
		}
		r.askToResume(topic)
	}
	r.await(clusterHealTime, func() string {
		for _, n := range r.nodes {
			if n.state == nodeUp && n.step.RemoteStatus.Load().Mode == port.RemoteFenced {
				resume(eventClusterFenced, "")
			}
			r.describeRemote(r.admin.to(n), func(topic string, s *proto.RemotePartition) {
				if s.FencedBy != "" {
					resume(eventPartitionFenced, topic)
				}
			})
		}
		r.until(r.clock.monotonic+100e6, nil)
		if r.clock.monotonic < fencedAt+2*deleteDelay {
			return last + " stays fenced"
		}
		return ""
	})
	if !counted[""] {
		r.fail("the original has not noticed its clone")
	}
	r.mayFence = false
}

// askToResume sends the request to every node, as pulsectl does. An empty topic means the cluster.
func (r *tieringRun) askToResume(topic string) {
	for _, n := range r.nodes {
		if p := r.admin.to(n); p != nil && len(p.asked) < 2 {
			p.ask(&proto.AlterRemoteRequest{Action: proto.RemoteActionResume, Topic: topic},
				func(proto.Message, *proto.Error) {})
		}
	}
}
