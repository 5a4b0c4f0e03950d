package proxy

import (
	"cmp"

	"github.com/pulsemq/pulsemq/proto"
)

// missingPartition is added to a partition number to make the broker reject that partition.
const missingPartition = 1 << 24

// rejectPartitions makes every partition in a request fail, while the request itself succeeds. It asks the
// broker for partitions that don't exist, and replaceErrors then corrects the response. It returns false
// if the request has no partitions to reject.
func (l *link) rejectPartitions(f *frame, rejection *proto.Error) (found bool) {
	hide := func(partition *uint32) { *partition, found = *partition+missingPartition, true }
	switch f.Command {
	case proto.CommandSubscribe:
		rewrite(f, func(m *proto.SubscribeRequest) {
			for i := range m.Add {
				hide(&m.Add[i].Partition)
			}
		})
	case proto.CommandLease:
		rewrite(f, func(m *proto.LeaseRequest) {
			for i := range m.Add {
				hide(&m.Add[i].Partition)
			}
		})
	case proto.CommandFetchOffsets:
		rewrite(f, func(m *proto.FetchOffsetsRequest) {
			for i := range m.Items {
				hide(&m.Items[i].Partition)
			}
		})
	case proto.CommandCommitOffset:
		rewrite(f, func(m *proto.CommitOffsetRequest) {
			for i := range m.Items {
				hide(&m.Items[i].Partition)
			}
		})
	case proto.CommandListOffsets, proto.CommandSettle, proto.CommandMetadata: // only the response changes
		found = true
	}
	if found {
		l.rejections[f.RequestID] = rejection
	}
	return found
}

// replaceErrors puts the injected error into the response to a request that rejectPartitions changed.
func (l *link) replaceErrors(f *frame) {
	rejection := l.rejections[f.RequestID]
	if rejection == nil {
		return
	}
	delete(l.rejections, f.RequestID)
	replace := func(list []proto.PartitionError) {
		for i := range list {
			list[i].Partition, list[i].Error = list[i].Partition%missingPartition, *rejection
		}
	}
	switch f.Command {
	case proto.CommandSubscribe:
		rewrite(f, func(m *proto.SubscribeResponse) { replace(m.Errors) })
	case proto.CommandLease:
		rewrite(f, func(m *proto.LeaseResponse) { replace(m.Errors) })
	case proto.CommandFetchOffsets:
		rewrite(f, func(m *proto.FetchOffsetsResponse) {
			for i, item := range m.Items {
				m.Items[i].Partition, m.Items[i].Error = item.Partition%missingPartition, *rejection
			}
		})
	case proto.CommandCommitOffset:
		rewrite(f, func(m *proto.CommitOffsetResponse) {
			for i := range m.Items {
				m.Items[i].Error = *rejection
			}
		})
	case proto.CommandListOffsets:
		rewrite(f, func(m *proto.ListOffsetsResponse) {
			for i := range m.Items {
				m.Items[i].Error = *rejection
			}
		})
	case proto.CommandSettle:
		rewrite(f, func(m *proto.SettleResponse) {
			for i := range m.Ranges {
				m.Ranges[i].Error = *rejection
			}
		})
	case proto.CommandMetadata:
		rewrite(f, func(m *proto.MetadataResponse) {
			for i := range m.Topics {
				m.Topics[i].Error, m.Topics[i].Partitions = *rejection, nil
			}
		})
	}
}

// rejectInPush lets a LEASE succeed, and then ends each partition that it added with an error in a LEASED.
func rejectInPush(l *link, f *frame, ordered *fault) bool {
	if l.rejectPartitions(f, ordered.rejection()) {
		l.evictions[f.RequestID] = cmp.Or(decode[proto.LeaseRequest](f).Subscription, f.RequestID)
	} else {
		ordered.hits-- // the request only grants credit or removes partitions
	}
	return true
}

// pushErrors sends the response to a request that rejectInPush changed, followed by its errors as pushes.
// It returns false for any other frame.
func (l *link) pushErrors(f *frame) bool {
	subscription, found := l.evictions[f.RequestID]
	if !found || f.Command != proto.CommandLease {
		return false
	}
	delete(l.evictions, f.RequestID)
	var pushes []byte
	rewrite(f, func(m *proto.LeaseResponse) {
		for _, e := range m.Errors {
			pushes = proto.AppendFrame(pushes, subscription,
				&proto.LeasedPush{TopicID: e.TopicID, Partition: e.Partition, LeaderEpoch: -1, Error: &e.Error})
		}
		m.Errors = nil
	})
	l.client.Write(append(f.bytes(), pushes...))
	return true
}
