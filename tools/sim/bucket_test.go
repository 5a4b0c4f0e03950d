package main

import (
	"errors"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// withTieredTopic runs a test in a healthy cluster of three, whose topic has one partition and offloads at once.
func withTieredTopic(t *testing.T, test func(*client.Cluster, *client.Topic)) {
	withTieredTopicOn(t, 3, test)
}

// withTieredTopicOn is withTieredTopic with any number of nodes. The partition has three replicas.
func withTieredTopicOn(t *testing.T, nodes int, test func(*client.Cluster, *client.Topic)) {
	c := client.NewCluster(world.New(1, nodes))
	c.AddBucket(world.Unwatched{})
	c.OnShard = append(c.OnShard, func(o *port.Options) {
		o.Remote = port.RemoteOptions{MemoryBytes: o.Remote.MemoryBytes, ObjectAge: 200e6, RestorePointInterval: 250e6,
			SweepInterval: 1e9, FullSweepInterval: 1e9, SnapshotInterval: 100e6, CheckInterval: 250e6, IdleCheckInterval: 250e6,
			BackoffMax: 100e6}
	})
	defer c.AbandonProcesses()
	defer c.ReplaceEntropy()()
	c.StartNodes()
	c.Heal()
	c.WriteAfter = math.MaxInt64 // producers keep sending
	c.Await(world.HealTime, c.AllServe)
	topic := c.NewTopic()
	topic.Factor, topic.Partitions = 3, topic.Partitions[:1]
	topic.Set("remote.storage.enable", true)
	topic.Set("local.retention.ms", 300)
	c.CreateAll(topic)
	c.Sleep(5e9) // all nodes become voters of the metadata
	if c.Failed == nil {
		test(c, topic)
	}
	if c.Failed != nil {
		t.Fatal(c.Failed)
	}
}

func TestFollowerUploadsTheLastCopyOfMissingObjects(t *testing.T) {
	withLastCopyOnAFollower(t, 3, func(*client.Cluster, *client.Topic, *world.Node) {})
}

func TestAMoveKeepsTheLastCopyOfMissingObjects(t *testing.T) {
	withLastCopyOnAFollower(t, 4, func(c *client.Cluster, topic *client.Topic, follower *world.Node) {
		s := &repairScene{deposedScene: deposedScene{Cluster: c, t: t, topic: topic}}
		s.OnLog = append(s.OnLog, func(_ *world.Node, r slog.Record) { s.logged = append(s.logged, r.Message) })
		move := proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas, Topic: topic.Name}
		for _, n := range s.Nodes {
			if n != follower {
				move.Replicas = append(move.Replicas, uint32(n.ID))
			}
		}
		s.call(s.replicas()[0], &move)
		moved := func() bool { return !slices.Contains(s.replicas(), follower) }
		if s.Sleep(10e9); moved() || s.count("a replica move is waiting") != 1 {
			t.Fatalf("the move has finished: %t, and %d lines say why not", moved(), s.count("a replica move is waiting"))
		}
		c.Heal()
		if !s.Until(s.Clock.Elapsed+120e9, moved) {
			t.Fatalf("the move has not finished (%v): %s", s.Failed, s.Describe())
		}
	})
}

// withLastCopyOnAFollower loses an object whose records only a follower still has, and calls meanwhile before that
// follower can reach the bucket. The records must end up in the bucket again.
func withLastCopyOnAFollower(t *testing.T, nodes int, meanwhile func(c *client.Cluster, topic *client.Topic, follower *world.Node)) {
	withTieredTopicOn(t, nodes, func(c *client.Cluster, topic *client.Topic) {
		p := c.NewestView().TopicByName(topic.Name).Partitions[0]
		leader := c.Nodes[p.Leader-1]
		// A node that can't reach the bucket offloads nothing.
		follower := c.Nodes[slices.IndexFunc(c.Nodes, func(n *world.Node) bool {
			return n != leader && slices.Contains(p.Voters, n.ID) && !n.Step.RemoteStatus.Load().Controller
		})]
		c.Bucket.Deny(follower)
		c.Sleep(1e9)
		producer := c.NewProducer(topic.Partitions[0])
		s := &repairScene{deposedScene: deposedScene{Cluster: c, t: t, topic: topic}}
		startsAtZero := func(name string) bool { return strings.Contains(name, "/00000000000000000000-") }
		c.Await(world.HealTime, func() string {
			for _, n := range s.replicas() { // each rolls its segments at different offsets
				if n != follower && slices.ContainsFunc(s.files(n, format.LogExtension), startsAtZero) {
					return "a replica that reaches the bucket has offloaded nothing"
				}
			}
			if leader.Step.Parts(p.ID).Log.LocalStart() == 0 {
				return "the leader has offloaded nothing"
			}
			return ""
		})
		if producer.Stopped = true; c.Failed != nil {
			return
		}
		first := c.Bucket.Store.Keys(object.DataPrefix(c.NewestView().ClusterID(), p.ID))[0]
		c.Bucket.Store.Delete(first)
		c.Await(world.HealTime, func() string {
			if leader.Step.Parts(p.ID).Manifest.MissingNext == 0 {
				return "the leader misses no object"
			}
			return ""
		})
		c.Sleep(1e9) // the follower applies that manifest
		for _, n := range c.Nodes {
			if parts := n.Step.Parts(p.ID); parts.Partition != nil && parts.Manifest.MissingNext == 0 {
				t.Fatal("the object is back, so the follower did not have the only copy")
			}
		}
		meanwhile(c, topic, follower)
		c.Heal()
		c.Await(world.HealTime, func() string {
			for _, n := range c.Nodes {
				if parts := n.Step.Parts(p.ID); parts.Partition != nil && parts.Manifest.MissingNext == 0 && parts.Log.LocalStart() > 0 {
					return ""
				}
			}
			return "no leader has uploaded and offloaded the missing records"
		})
		c.AuditLogs()
	})
}

func TestControllerThatCannotReachTheBucketHandsOver(t *testing.T) {
	for _, denied := range []int{1, 3} {
		withTieredTopic(t, func(c *client.Cluster, topic *client.Topic) {
			controller := func() int {
				return slices.IndexFunc(c.Nodes, func(n *world.Node) bool { return n.Step.RemoteStatus.Load().Controller })
			}
			prefix := object.MetadataPrefix(c.NewestView().ClusterID())
			before, first := slices.Max(c.Bucket.Store.Keys(prefix)), controller()
			for i := range denied {
				c.Bucket.Deny(c.Nodes[(first+i)%3])
			}
			c.Configure(topic, "retention.ms", 86_400_000, func() {})
			changes := 0
			for last, end := first, c.Clock.Elapsed+8e9; c.Clock.Elapsed < end && c.Failed == nil; c.Sleep(100e6) {
				if now := controller(); now >= 0 && now != last {
					changes, last = changes+1, now
				}
			}
			if uploaded := slices.Max(c.Bucket.Store.Keys(prefix)) > before; uploaded != (denied == 1) || changes != denied {
				t.Errorf("with %d nodes denied, the controller has changed %d times, and uploaded=%v", denied, changes, uploaded)
			}
			c.Heal()
			c.Bucket.Deny(c.Nodes[first])
			c.Await(world.HealTime, func() string {
				if slices.Max(c.Bucket.Store.Keys(prefix)) == before {
					return "the first controller has not handed over again"
				}
				return ""
			})
		})
	}
}

// Every replica has lost a batch. The leader has lost a second one and the followers a third, and no replica can be
// repaired for a while. Whichever leads then lacks a batch that another one has.
func TestAnUploadSkipsOnlyRecordsThatEveryReplicaHasLost(t *testing.T) {
	withTieredTopic(t, func(c *client.Cluster, topic *client.Topic) {
		s := &repairScene{deposedScene: deposedScene{Cluster: c, t: t, topic: topic}, valueBytes: 100 << 10}
		c.Plan.DiskFaults = true
		c.Bucket.Reject = func(core.BucketOpKind) error { return errors.New("the bucket is down") }
		s.produce(25)
		s.shareAGap(3)
		leader := s.replicas()[0]
		s.corruptBatch(leader, 13)
		for _, n := range s.replicas()[1:] {
			s.corruptBatch(n, 18)
		}
		for _, n := range s.Nodes {
			s.Inject(n, &mem.Fault{Kind: core.DiskWrite, Path: "copies/*", Count: -1})
		}
		s.call(leader, &proto.VerifyTopicRequest{TopicID: topic.ID})
		s.Sleep(15e9)
		c.Bucket.Reject = nil
		s.Sleep(15e9)
		for _, n := range s.Nodes {
			n.Files.ClearFaults()
		}
		manifest := func() *object.Manifest {
			if parts := s.replicas()[0].Step.Parts(c.NewestView().TopicByName(topic.Name).Partitions[0].ID); parts.Partition != nil {
				return parts.Manifest.Clone()
			}
			return &object.Manifest{}
		}
		if !s.Until(s.Clock.Elapsed+120e9, func() bool { return manifest().Next >= 25 }) {
			t.Fatalf("the upload has not finished (%v): %+v", s.Failed, manifest())
		}
		if gaps := manifest().Gaps; !slices.Equal(gaps, []format.OffsetRange{{First: 3, Next: 4}}) {
			t.Errorf("the bucket lacks the offsets %v, want only offset 3", gaps)
		}
	})
}
