package tiering

import (
	"cmp"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// startCloneAndDelete starts a second cluster on exact images of all disks, and deletes a topic in it. The
// original's clients continue, and its checks stay in force. An operator then stops the clone and
// resumes the original.
func (r *Run) startCloneAndDelete() {
	r.recoverFully()
	// A resume deletes the clone's restore points before the original uploads its next one. In between,
	// a late put of an obsolete restore point would be the highest.
	healedAt := r.Clock.Elapsed
	r.Await(world.HealTime, func() string {
		for _, c := range r.Bucket.Pending {
			if c.Body != nil && c.StartedAt < healedAt && strings.Contains(c.Key, "/point/") {
				return c.Key + " is still being changed"
			}
		}
		return ""
	})
	if r.Failed != nil {
		return
	}
	r.Count(eventClone)
	r.mayFence, r.twinClaimed = true, false
	r.deleteInClone()
	r.resume()
}

// startCopyAndDelete does the same with copies that the nodes recognize. The clone must not change the
// bucket at all, so it doesn't matter whether the original is running, and nobody resumes it.
func (r *Run) startCopyAndDelete() {
	if r.recoverFully(); r.Failed != nil {
		return
	}
	r.Count(eventCopy)
	r.twinIsCopy = true
	r.deleteInClone()
	r.twinIsCopy = false
}

// deleteInClone starts a clone, deletes a topic in it, gives it time to act on that, and stops it.
func (r *Run) deleteInClone() {
	r.twin = client.NewCluster(r.Clone())
	twin := r.twin
	r.Sleep(r.Between(0, world.Pick[int64](r.World, 10e6, 1e9)))
	for _, n := range twin.Nodes {
		if !n.Leaves {
			n.Start()
		}
	}

	victim := world.Pick(r.World, r.tieredTopics...)
	if _, internal := proto.ScheduledFor(victim.Name); internal || victim.Deleted || victim.DeadLetters || victim.untiered {
		victim = r.events
	}
	twin.DeleteTopic(&client.Topic{Name: victim.Name, ID: victim.ID}, func() {})
	r.Await(world.HealTime, twin.Changed)
	r.Sleep(2 * deleteDelay)
	if twin.Failed != nil {
		r.Fail("in the clone: %v", twin.Failed)
	}
	r.stopClone()
}

func (r *Run) stopClone() {
	if r.twin == nil {
		return
	}
	r.twin.StopClients()
	for _, n := range r.twin.Nodes {
		n.KeptDown = true
		n.Kill()
	}
	r.twin = nil
}

// resume does what the manual tells an operator to do, until nothing has been fenced for a while.
func (r *Run) resume() {
	fencedAt, counted := r.Clock.Elapsed, map[string]bool{}
	var last string
	resume := func(event world.Counter, topic string) {
		if fencedAt, last = r.Clock.Elapsed, cmp.Or(topic, "the cluster"); !counted[topic] {
			counted[topic] = true
			r.Count(event)
		}
		r.askToResume(topic)
	}
	r.Await(world.HealTime, func() string {
		for _, n := range r.Nodes {
			if n.State == world.NodeUp && n.Step.RemoteStatus.Load().Mode == port.RemoteFenced {
				resume(eventClusterFenced, "")
			}
			r.describeRemote(r.Admin.ConnTo(n), func(topic string, s *proto.RemotePartition) {
				if s.FencedBy != "" {
					resume(eventPartitionFenced, topic)
				}
			})
		}
		r.Sleep(100e6)
		if r.Clock.Elapsed < fencedAt+2*deleteDelay {
			return last + " stays fenced"
		}
		return ""
	})
	if r.twinClaimed && !counted[""] { // a clone that is far behind fences only itself
		r.Fail("the original has not noticed its clone")
	}
	r.mayFence = false
}

// askToResume sends the request to every node, as pulsectl does. An empty topic means the cluster.
func (r *Run) askToResume(topic string) {
	for _, n := range r.Nodes {
		if p := r.Admin.ConnTo(n); p != nil && len(p.Calls) < 2 {
			p.Request(&proto.AlterRemoteRequest{Action: proto.RemoteActionResume, Topic: topic},
				func(proto.Message, *proto.Error) {})
		}
	}
}
