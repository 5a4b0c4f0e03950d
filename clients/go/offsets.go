package pulsemq

import (
	"context"
	"slices"
	"sync"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// ListOffsets looks up an offset in each of the given partitions, or in all partitions if none are
// given. Failures of individual partitions are reported in their Err fields. The returned error
// applies to the whole topic or request.
func (a *Admin) ListOffsets(ctx context.Context, topic string, spec OffsetSpec,
	partitions ...uint32) ([]PartitionOffset, error) {
	// Each leader gets one request for all of its partitions. Partitions that have moved are retried.
	c := a.client.cluster
	t, err := c.Refresh(ctx, topic)
	if err != nil {
		return nil, err
	}
	if len(partitions) == 0 {
		for i := range t.Partitions {
			partitions = append(partitions, uint32(i))
		}
	}
	results := make([]PartitionOffset, len(partitions))
	ask := make([]int, len(partitions)) // indexes into results
	for i, p := range partitions {
		if int(p) >= len(t.Partitions) {
			return nil, partitionError(topic, p, len(t.Partitions))
		}
		results[i].Partition, ask[i] = p, i
	}
	_ = a.client.do(ctx, a.client.usualCall(eachLeader(topic)), func(*conn.Conn, *cluster.Topic) error {
		if t, err = c.Topic(ctx, topic); err != nil {
			return nil
		}
		listOffsetsOnce(ctx, a.client, t, spec, results, ask)
		ask = slices.DeleteFunc(ask, func(i int) bool {
			number, err := int(results[i].Partition), results[i].Err
			return !staleMetadata(err) && (!leaderless(err) || len(t.Partitions[number].Replicas) < 2)
		})
		failed := map[partKey]error{}
		for _, i := range ask {
			failed[partKey{topic, results[i].Partition}] = results[i].Err
		}
		return joinPartitions(failed)
	})
	if err != nil {
		return nil, err
	}
	return results, nil
}

// listOffsetsOnce fills in the results at the indexes in ask, querying all leaders concurrently.
func listOffsetsOnce(ctx context.Context, c *Client, t *cluster.Topic,
	spec OffsetSpec, results []PartitionOffset, ask []int) {
	byLeader := map[uint32][]int{}
	for _, i := range ask {
		results[i] = PartitionOffset{Partition: results[i].Partition, Offset: -1, LeaderEpoch: -1}
		if leader, err := leaderID(t, results[i].Partition); err != nil {
			results[i].Err = err
		} else {
			byLeader[leader] = append(byLeader[leader], i)
		}
	}
	var leaders sync.WaitGroup
	for leader, positions := range byLeader {
		leaders.Go(func() {
			request := &proto.ListOffsetsRequest{}
			var keys []partKey
			for _, i := range positions {
				number := results[i].Partition
				keys = append(keys, partKey{t.Name, number})
				request.Items = append(request.Items,
					proto.ListOffsetsItem{TopicID: t.ID, Partition: number,
						LeaderEpoch: t.Partitions[number].LeaderEpoch, Kind: spec.kind,
						TimestampMs: spec.ms})
			}
			response, err := askAbout[proto.ListOffsetsResponse](ctx, c, brokerWithID(leader), keys, request)
			for n, i := range positions {
				if err != nil {
					results[i].Err = err
					continue
				}
				found := &response.Items[n]
				results[i].Err = found.Error.Err()
				if results[i].Err == nil {
					results[i].Offset, results[i].LeaderEpoch = found.Offset, found.LeaderEpoch
					if spec.actual {
						results[i].Offset = max(found.Offset, found.ActualHighWatermark)
					}
					results[i].Timestamp = optionalTime(found.TimestampMs)
				}
			}
		})
	}
	leaders.Wait()
}
