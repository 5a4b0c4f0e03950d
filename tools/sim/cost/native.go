package main

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

const (
	pollMillis    = 500
	sessionMillis = 120_000
	// fetchesMax is how many partitions a pulling consumer reads.
	fetchesMax = 32
	// itemsMax is how many partitions a client puts in one request.
	itemsMax = 1000
)

func (a *actor) metadata() {
	for names := range slices.Chunk(a.topicNames(), itemsMax) {
		call[*proto.MetadataResponse](a, &proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: names})
	}
}

func (a *actor) produce(p partition, batch proto.Batch, transaction *proto.TransactionRef) {
	call[*proto.ProduceResponse](a, &proto.ProduceRequest{TopicID: p.id, Partition: uint32(p.number), LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: batch, Transaction: transaction})
}

// startOffsets returns where a new consumer starts in each partition.
func (a *actor) startOffsets() (offsets []int64) {
	kind := proto.OffsetKindLatest
	if a.earliest {
		kind = proto.OffsetKindEarliest
	}
	for chunk := range slices.Chunk(a.partitions(), itemsMax) {
		r := call[*proto.ListOffsetsResponse](a, &proto.ListOffsetsRequest{Items: each(chunk, func(p partition) proto.ListOffsetsItem {
			return proto.ListOffsetsItem{TopicID: p.id, Partition: uint32(p.number), LeaderEpoch: -1, Kind: kind}
		})})
		offsets = append(offsets, each(r.Items, func(i proto.ListOffsetsResult) int64 { return i.Offset })...)
	}
	return offsets
}

// join joins the actor's group, and returns the response and a function that leaves.
func (a *actor) join(kind proto.GroupKind) (joined *proto.JoinGroupResponse, leave func()) {
	a.metadata()
	joined = call[*proto.JoinGroupResponse](a, &proto.JoinGroupRequest{Group: a.group, Kind: kind, MemberID: a.name,
		SessionTimeoutMs: sessionMillis, RebalanceTimeoutMs: sessionMillis, Topics: a.topicNames()})
	call[*proto.HeartbeatResponse](a, &proto.HeartbeatRequest{Group: a.group, MemberID: a.name, MemberEpoch: joined.MemberEpoch,
		Applied: joined.Assignment.Version})
	return joined, func() {
		call[*proto.LeaveGroupResponse](a, &proto.LeaveGroupRequest{Group: a.group, MemberID: a.name, MemberEpoch: joined.MemberEpoch})
	}
}

func nativeProducer(a *actor) script {
	a.metadata()
	id := call[*proto.InitProducerResponse](a, &proto.InitProducerRequest{})
	sequence := int32(0)
	return script{step: func() {
		batch := a.batch(1)
		batch.SetProducer(id.ProducerID, id.ProducerEpoch, sequence)
		a.produce(partition{a.topics[0], 0}, batch, nil)
		sequence++
	}}
}

func nativeTransactions(a *actor) script {
	a.metadata()
	id := call[*proto.InitTransactionResponse](a, &proto.InitTransactionRequest{Name: a.name, TimeoutMs: 60_000})
	ref := proto.TransactionRef{Name: a.name, ProducerID: id.ProducerID, ProducerEpoch: id.ProducerEpoch}
	return script{step: func() {
		batch := a.batch(1)
		batch.SetProducer(ref.ProducerID, ref.ProducerEpoch, 0)
		a.produce(partition{a.topics[0], 0}, batch, &ref)
		next := call[*proto.EndTransactionResponse](a, &proto.EndTransactionRequest{Transaction: ref, Commit: true})
		ref.ProducerID, ref.ProducerEpoch = next.ProducerID, next.ProducerEpoch
	}}
}

// pullConsumer keeps a fetch waiting in each of its first partitions.
func pullConsumer(a *actor) script {
	a.metadata()
	offsets, partitions := a.startOffsets(), a.partitions()
	waiting := make([]bool, min(len(partitions), fetchesMax))
	return script{step: func() {
		for i, p := range partitions[:len(waiting)] {
			if waiting[i] {
				continue
			}
			waiting[i] = true
			a.send(&proto.FetchRequest{TopicID: p.id, Partition: uint32(p.number), LeaderEpoch: -1, Offset: offsets[i],
				LastEpoch: -1, MinBytes: 1, MaxWaitMs: pollMillis, MaxBytes: uint32(a.fetchBytes)}, func(m proto.Message, _ *proto.Error) {
				r, ok := m.(*proto.FetchResponse)
				if waiting[i] = ok && r.More; ok {
					offsets[i] = a.take(r.Batches, offsets[i])
				}
			})
		}
		a.wait(func() bool { return slices.Contains(waiting, false) })
	}}
}

// pushConsumer is a member of a stream group. It subscribes to all partitions, and commits in the first one.
func pushConsumer(a *actor) script {
	joined, leave := a.join(proto.GroupKindStream)
	offsets, subscription, used, i := a.startOffsets(), uint64(0), 0, 0
	a.native.Pushed = func(_ uint64, m *proto.DeliverPush) {
		offsets[m.Cookie], used = a.take(m.Batches, offsets[m.Cookie]), used+len(m.Batches)
		a.wake()
	}
	for chunk := range slices.Chunk(a.partitions(), itemsMax) {
		r := call[*proto.SubscribeResponse](a, &proto.SubscribeRequest{Subscription: subscription, CreditBytes: 8 << 20,
			Add: each(chunk, func(p partition) proto.SubscribePartition {
				i++
				return proto.SubscribePartition{TopicID: p.id, Partition: uint32(p.number), LeaderEpoch: -1, Offset: offsets[i-1],
					LastEpoch: -1, Cookie: uint32(i - 1)}
			})})
		a.require(len(r.Errors) == 0, r)
		subscription = r.Subscription
	}
	return script{step: func() {
		if a.waitUpTo(pollMillis*1e6, func() bool { return used > 0 }); used == 0 {
			return
		}
		credit := &proto.CreditRequest{Subscription: subscription, Bytes: uint64(used)}
		a.wire.Send(proto.AppendFrame(nil, 1<<40+uint64(a.received), credit))
		used, sent[credit.Command().String()] = 0, true
		call[*proto.CommitOffsetResponse](a, &proto.CommitOffsetRequest{Group: a.group, Items: []proto.CommitOffsetItem{{
			TopicID: a.topics[0].id, OwnerEpoch: joined.GroupEpoch, Offset: offsets[0], LastEpoch: -1}}})
	}, stop: func() {
		call[*proto.SubscribeResponse](a, &proto.SubscribeRequest{Subscription: subscription, Close: true})
		leave()
	}}
}

func worker(a *actor) script {
	joined, leave := a.join(proto.GroupKindQueue)
	var acks []*proto.SettleRequest
	a.native.Leased = func(_ uint64, m *proto.LeasedPush) {
		acks = append(acks, &proto.SettleRequest{Group: a.group, MemberID: a.name, TopicID: m.TopicID, Partition: m.Partition,
			Ranges: each(m.Leases, func(r proto.LeasedRange) proto.SettledRange {
				return proto.SettledRange{BaseOffset: r.BaseOffset, NextOffset: r.NextOffset, Attempt: r.Attempt}
			})})
		a.wake()
	}
	offsets, subscription, i := a.startOffsets(), uint64(0), 0
	group, member := a.group, a.name // only for the first request
	for chunk := range slices.Chunk(a.partitions(), itemsMax) {
		r := call[*proto.LeaseResponse](a, &proto.LeaseRequest{Subscription: subscription, Group: group, MemberID: member,
			CreditRecords: 1000, Add: each(chunk, func(p partition) proto.LeasePartition {
				i++
				return proto.LeasePartition{TopicID: p.id, Partition: uint32(p.number), LeaderEpoch: -1,
					OwnerEpoch: joined.Assignment.Topics[0].Partitions[0].OwnerEpoch, StartOffset: offsets[i-1]}
			})})
		a.require(len(r.Errors) == 0, r)
		subscription, group, member = r.Subscription, "", ""
	}
	return script{step: func() {
		if a.waitUpTo(pollMillis*1e6, func() bool { return len(acks) > 0 }); len(acks) == 0 {
			return
		}
		ack, jobs := acks[0], 0
		acks = acks[1:]
		for _, r := range ack.Ranges {
			jobs += int(r.NextOffset - r.BaseOffset)
		}
		call[*proto.SettleResponse](a, ack)
		call[*proto.LeaseResponse](a, &proto.LeaseRequest{Subscription: subscription, CreditRecords: uint32(jobs)})
		a.received += jobs
	}, stop: func() {
		call[*proto.LeaseResponse](a, &proto.LeaseRequest{Subscription: subscription, Close: true, Release: true})
		leave()
	}}
}

func nativeLagScraper(a *actor) script {
	return script{step: func() {
		call[*proto.ListGroupsResponse](a, &proto.ListGroupsRequest{})
		call[*proto.FetchOffsetsResponse](a, &proto.FetchOffsetsRequest{Group: a.group, All: true})
		call[*proto.DescribeQueueResponse](a, &proto.DescribeQueueRequest{Group: a.group, All: true})
		a.startOffsets()
	}}
}

func nativeAdmin(a *actor) script {
	_, leave := a.join(proto.GroupKindStream)
	return script{step: func() {
		t, scratch := a.topics[0], a.name+"-scratch"
		call[*proto.PingResponse](a, &proto.PingRequest{})
		call[*proto.MetadataResponse](a, &proto.MetadataRequest{Selection: proto.TopicSelectionAll})
		call[*proto.DescribeTopicResponse](a, &proto.DescribeTopicRequest{Name: t.name})
		call[*proto.DescribeGroupResponse](a, &proto.DescribeGroupRequest{Group: a.group})
		call[*proto.DescribeQueueConfigResponse](a, &proto.DescribeQueueConfigRequest{Group: a.group})
		call[*proto.CreateTopicResponse](a, &proto.CreateTopicRequest{Name: scratch, Partitions: 1, Replicas: 1})
		call[*proto.AlterTopicResponse](a, &proto.AlterTopicRequest{Name: scratch, Partitions: 2})
		call[*proto.DeleteTopicResponse](a, &proto.DeleteTopicRequest{Name: scratch})
	}, stop: leave}
}

// metricsScraper gets the shard's counters as the admin port does.
func metricsScraper(a *actor) script {
	return script{step: func() {
		for since := a.Clock.Elapsed; ; a.waitUpTo(20e6, func() bool { return false }) {
			if _, fresh := a.node.Step.SnapshotSince(0, since); fresh {
				return
			}
		}
	}}
}
