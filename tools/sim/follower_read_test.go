package main

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// The reader may have read past the follower's new log end, although the leader still has those records.
func TestAFollowerThatLosesAWriteRedirectsItsReaders(t *testing.T) {
	withRepairScene(t, 3, func(s *repairScene) {
		s.produce(1)
		s.expectAll()
		follower := s.replicas()[1]
		done, err := false, (*proto.Error)(nil)
		s.Admin.ConnTo(follower).Request(&proto.FetchRequest{TopicID: s.topic.ID, LeaderEpoch: proto.LeaderEpochAnyReplica,
			Offset: 1, LastEpoch: -1, MinBytes: 1 << 20, MaxWaitMs: 500}, func(_ proto.Message, e *proto.Error) { done, err = true, e })
		if s.Sleep(50e6); done {
			t.Fatalf("the fetch did not wait, and returned error %v", err)
		}
		failure := &mem.Fault{Kind: core.DiskWrite, Path: format.PartitionDir(core.TopicID(s.topic.ID), 0) + "/*.log"}
		s.Plan.DiskFaults = true
		s.Inject(follower, failure)
		s.produce(3)
		s.wait("the response", func() bool { return done })
		if failure.Hits() == 0 || err == nil || err.Code != proto.CodeNotLeader {
			t.Errorf("the fetch returned %v after %d failed writes, want NOT_LEADER after one", err, failure.Hits())
		}
	})
}
