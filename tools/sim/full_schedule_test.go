package main

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

func TestScheduledMessagesAreDeliveredFromFullDisks(t *testing.T) {
	for _, c := range []struct{ nodes, replicas, full int }{{3, 1, 1}, {5, 3, 2}, {5, 3, 3}} {
		t.Run(fmt.Sprintf("%d of %d replicas", c.full, c.replicas), func(t *testing.T) {
			withHealthyCluster(t, c.nodes, func(cluster *client.Cluster) {
				checkFullSchedule(&repairScene{deposedScene: deposedScene{Cluster: cluster, t: t}}, c.replicas, c.full)
			})
		})
	}
}

// checkFullSchedule schedules a few small messages, and then more than the reserve can hold.
func checkFullSchedule(s *repairScene, replicas, fullNodes int) {
	const small, large, reserve = 5, 40, 768 << 10 // below storage.min-free
	target := s.NewTopic()
	target.Factor = replicas
	target.Resize(10)
	s.topic = s.CreateScheduled(target).Topic
	s.Sleep(5e9)
	full := s.replicas()[:fullNodes]
	partition := -1
	for i, p := range s.NewestView().TopicByName(target.Name).Partitions {
		if 2*len(slices.DeleteFunc(slices.Clone(full), func(n *world.Node) bool { return !slices.Contains(p.Voters, n.ID) })) < replicas {
			partition = i
		}
	}
	if partition < 0 {
		s.t.Fatal("no partition of the destination has room")
	}
	key := []byte{0}
	for proto.PartitionForKey(key, 10) != uint32(partition) {
		key[0]++
	}
	for i := range small + large {
		a := proto.Attributes{DeliverAt: s.Clock.Now()/1e6 + 85_000 + int64(i)*100}
		s.Builder.Reset(proto.CodecNone)
		s.Builder.UseAttributes()
		s.AppendRecord(&proto.Record{Key: key, Value: make([]byte, min(i/small, 1)*30<<10), Headers: a.AppendHeaders(nil, nil)})
		s.call(s.replicas()[0], s.produceRequest(s.BuildBatch()))
	}
	s.Sleep(70e9) // idle segments release their preallocated space
	s.Plan.FullDisk = true
	noticed := map[*world.Node]bool{}
	s.OnLog = append(s.OnLog, func(n *world.Node, r slog.Record) {
		noticed[n] = noticed[n] || strings.HasPrefix(r.Message, "the disk is full")
	})
	for _, n := range full {
		s.must(format.WriteFile(n.Files, "other", make([]byte, 24<<20), true))
		total, free, _ := n.Files.Space()
		n.Files.SetCapacity(total - free + reserve)
	}
	delivered := func() int64 {
		leader := s.Nodes[s.NewestView().TopicByName(target.Name).Partitions[partition].Leader-1]
		return s.call(leader, &proto.FetchRequest{TopicID: target.ID, Partition: uint32(partition), LeaderEpoch: -1,
			LastEpoch: -1, MaxBytes: 1}).(*proto.FetchResponse).HighWatermark
	}
	epoch := func() any { return s.NewestView().TopicByName(s.topic.Name).Partitions[0].LeaderEpoch }
	s.Sleep(11e9)
	before, left := epoch(), map[*world.Node]int64{}
	for _, n := range full {
		if !noticed[n] {
			s.t.Fatalf("%v has not noticed that its disk is full", n)
		}
		_, left[n], _ = n.Files.Space()
	}
	s.Sleep(10e9)
	if n := delivered(); n < small || n == small+large || epoch() != before {
		s.t.Fatalf("%d messages were delivered in epochs %v to %v, want those that fit, without an election", n, before, epoch())
	}
	for _, n := range full {
		total, free, _ := n.Files.Space()
		if free < left[n]/2 {
			s.t.Errorf("%v has only %d bytes left for trims", n, free)
		}
		n.Files.SetCapacity(10 * total)
	}
	if s.Sleep(5e9); delivered() != small+large {
		s.t.Fatalf("%d messages were delivered after space returned, want %d", delivered(), small+large)
	}
}
