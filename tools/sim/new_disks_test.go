package main

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/tools/sim/workload/tiering"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Unlike the tiering workload, this test uploads the metadata at the default interval, so the nodes move
// faster than that.
func TestMovingNodesToNewDisksOneAtATimeFencesNothing(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withSeededUploadScene(t, seed, []int{3, 3, 5}[seed%3], func(s *uploadScene) {
				// An operator waits for cluster health, and an orchestrator only for /readyz.
				tiering.MoveNodes(s.World, []func() string{s.Settled, s.AllServe}[seed%2])
			})
		})
	}
}

// The bucket is down at first, so the controller has time to respond to the other copies before it fences the cluster.
func TestCopiesDoNotAcceptEachOther(t *testing.T) {
	withUploadScene(t, func(s *uploadScene) {
		s.OnStart = append(s.OnStart, func(n *world.Node, o *loop.StepOptions) {
			o.AdoptCopy = func() { s.Fail("%v has adopted its data directory", n) }
		})
		s.Bucket.Reject = func(core.BucketOpKind) error { return core.ErrBucketDenied }
		for _, n := range s.Nodes {
			n.Kill()
		}
		s.Await(world.HealTime, s.AllServe)
		s.Bucket.Reject = func(kind core.BucketOpKind) error {
			if kind == core.BucketPut || kind == core.BucketDelete {
				s.Fail("a copy sends a %v", kind)
			}
			return nil
		}
		s.Sleep(60e9)
		for _, n := range s.Nodes {
			if mode := n.Step.RemoteStatus.Load().Mode; mode != port.RemoteFenced {
				s.Fail("tiered storage is %v on %v, want it fenced", mode, n)
			}
		}
	})
}
