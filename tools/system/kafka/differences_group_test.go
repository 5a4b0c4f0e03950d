package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// This file has the scenarios for consumer groups and share groups.

var consumerProtocol = []kgo.Opt{kgo.ServerSideBalancer()}

func groupResumesAtItsCommits(s *scenario) {
	s.createTopic(3)
	first := s.member()
	s.consume(first, s.send(s.admin))
	s.awaitFault()
	s.consume(first, s.send(s.admin))
	uncommitted := s.send(s.admin)
	s.expect(first, uncommitted)
	second := s.member()
	first.Close()
	s.expect(second, uncommitted, s.send(s.admin))
}

func protocolSwitchKeepsOffsets(s *scenario) {
	s.createTopic(3)
	for i, protocol := range [][]kgo.Opt{nil, consumerProtocol, nil} {
		member := s.member(protocol...)
		s.consume(member, s.send(s.admin))
		if member.Close(); i == 0 {
			s.awaitFault()
		}
	}
}

func offsetsMoveInBothDirections(s *scenario) {
	s.createTopic(3)
	s.send(s.admin)
	second, third := s.send(s.admin), s.send(s.admin)
	s.resetTo(third...)
	s.resetTo(&kgo.Record{Topic: s.name, Offset: 1000}) // after the end
	s.awaitFailover()
	s.expectCommitted(s.name, 0, 1000)
	s.resetTo(second...)
	s.expect(s.member(), second, third)
}

func (s *scenario) shareConsumer(topics ...string) *kgo.Client {
	return s.client(kgo.ShareGroup(s.name), kgo.ConsumeTopics(topics...))
}

// acknowledge has a share consumer get each of the records, and no others, and give it a status.
// Share groups deliver at least once, and in any order.
func (s *scenario) acknowledge(c *kgo.Client, status kgo.AckStatus, lists ...[]*kgo.Record) {
	s.Helper()
	want := slices.Concat(lists...)
	for ctx, missing := s.step(), slices.Clone(want); len(missing) > 0; {
		records, err := s.poll(ctx, c)
		if err != nil {
			s.Fatalf("the keys %v were not delivered: %v", keysByPartition(missing), err)
		}
		for _, r := range records {
			same := func(other *kgo.Record) bool { return slices.Equal(other.Key, r.Key) }
			if !slices.ContainsFunc(want, same) {
				s.Fatalf("got the key %s, want only %v", r.Key, keysByPartition(want))
			}
			r.Ack(status)
			missing = slices.DeleteFunc(missing, same)
		}
		must(s, c.FlushAcks(ctx))
	}
}

func shareGroupRedeliversUnfinishedRecords(s *scenario) {
	s.createTopic(3)
	s.alter(kmsg.ConfigResourceTypeGroupConfig, "share.auto.offset.reset=earliest")
	worker := s.shareConsumer(s.name)
	s.acknowledge(worker, kgo.AckAccept, s.send(s.admin))
	s.acknowledge(worker, kgo.AckReject, s.send(s.admin))
	s.awaitFault()
	s.acknowledge(worker, kgo.AckAccept, s.send(s.admin))
	released := s.sendBatch(0)
	s.acknowledge(worker, kgo.AckRelease, released)
	worker.Close()
	s.acknowledge(s.shareConsumer(s.name), kgo.AckAccept, released, s.send(s.admin))
}

func shareGroupResumesAtAReset(s *scenario) {
	s.createTopic(3)
	s.alter(kmsg.ConfigResourceTypeGroupConfig, "share.auto.offset.reset=earliest")
	worker, sent := s.shareConsumer(s.name), s.sendBatch(0, 0, 0)
	s.acknowledge(worker, kgo.AckAccept, sent)
	worker.Close()
	s.awaitFailover()
	s.await(func() error {
		members := s.ask(`ShareGroupDescribe {"GroupIDs":["$Name"]}`).(*kmsg.ShareGroupDescribeResponse).Groups[0].Members
		return process.Want(len(members) == 0, "the group still has members")
	})
	s.ask(`AlterShareGroupOffsets {"GroupID":"$Name","Topics":[{"Topic":"$Name","Partitions":[{"StartOffset":%d}]}]}`, sent[1].Offset)
	s.acknowledge(s.shareConsumer(s.name), kgo.AckAccept, sent[1:])
}
