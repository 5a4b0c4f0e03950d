package main

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// uploadScene is an idle cluster that has uploaded its metadata, and uses the bucket at the default intervals.
type uploadScene struct {
	*client.Cluster
	topic *client.Topic
	first int // the index of the first controller
}

func withUploadScene(t *testing.T, test func(*uploadScene)) { withSeededUploadScene(t, 1, 3, test) }

func withSeededUploadScene(t *testing.T, seed uint64, nodes int, test func(*uploadScene)) {
	s := &uploadScene{Cluster: client.NewCluster(world.New(seed, nodes))}
	s.AddBucket(world.Unwatched{})
	s.OnShard = append(s.OnShard, func(o *port.Options) {
		o.Remote = port.RemoteOptions{MemoryBytes: o.Remote.MemoryBytes, AdoptCopy: o.Remote.AdoptCopy}
	})
	defer s.AbandonProcesses()
	defer s.ReplaceEntropy()()
	s.StartNodes()
	s.Heal()
	s.Await(world.HealTime, s.AllServe)
	s.topic = s.NewTopic()
	s.topic.Factor, s.topic.Partitions = 3, s.topic.Partitions[:1]
	s.topic.Set("remote.storage.enable", true)
	s.CreateAll(s.topic)
	s.Sleep(25e9)
	if s.first = s.controller(); s.Failed == nil {
		test(s)
	}
	if s.Failed != nil {
		t.Fatal(s.Failed)
	}
}

func (s *uploadScene) controller() int {
	return slices.IndexFunc(s.Nodes, func(n *world.Node) bool { return n.Step.RemoteStatus.Load().Controller })
}

// change alters the topic, and waits until that is uploaded or the time is up. It counts the changes of the controller.
func (s *uploadScene) change(limit time.Duration) (uploaded bool, handovers int) {
	newest := func() string {
		return slices.Max(s.Bucket.Store.Keys(object.MetadataPrefix(s.NewestView().ClusterID())))
	}
	before, last := newest(), s.controller()
	s.Configure(s.topic, "retention.ms", 86_400_000, func() {})
	for end := s.Clock.Elapsed + int64(limit); newest() == before && s.Clock.Elapsed < end && s.Failed == nil; {
		s.Sleep(100e6)
		if now := s.controller(); now >= 0 && now != last {
			handovers, last = handovers+1, now
		}
	}
	return newest() != before, handovers
}

func TestTheControllerHandsOverToANodeThatReachesTheBucket(t *testing.T) {
	for denied, want := range []struct {
		uploaded  bool
		handovers int
	}{{true, 0}, {true, 1}, {true, 1}, {false, 0}} {
		withUploadScene(t, func(s *uploadScene) {
			for i := range denied {
				s.Bucket.Deny(s.Nodes[(s.first+i)%3])
			}
			if uploaded, handovers := s.change(35 * time.Second); uploaded != want.uploaded || handovers != want.handovers {
				t.Errorf("with %d nodes denied, got uploaded=%t after %d handovers, want %+v", denied, uploaded, handovers, want)
			}
		})
	}
}

func TestEachNodeTriesAReadOnlyBucketOnce(t *testing.T) {
	withUploadScene(t, func(s *uploadScene) {
		s.Bucket.Reject = func(kind core.BucketOpKind) error {
			if kind == core.BucketPut {
				return core.ErrBucketDenied
			}
			return nil
		}
		if uploaded, handovers := s.change(2 * time.Minute); uploaded || handovers != 2 {
			t.Errorf("got uploaded=%t after %d handovers, want no upload and 2 handovers", uploaded, handovers)
		}
	})
}

func TestTheControllerStaysWhenTheBucketReturnsForAllNodes(t *testing.T) {
	for _, outage := range []int64{5e9, 21e9, 24e9, 28e9} {
		withUploadScene(t, func(s *uploadScene) {
			s.Bucket.Reject = func(core.BucketOpKind) error { return core.ErrBucketDenied }
			s.After(outage, func() { s.Bucket.Reject = nil })
			if uploaded, handovers := s.change(time.Minute); !uploaded || handovers != 0 {
				t.Errorf("after an outage of %v, got uploaded=%t and %d handovers, want an upload and none",
					time.Duration(outage), uploaded, handovers)
			}
		})
	}
}
