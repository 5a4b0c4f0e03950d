package pulsemq

import (
	"context"
	"slices"
	"sync"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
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
	for r := (failover{client: a.client}); ; {
		listOffsetsOnce(ctx, a.client, t, spec, results, ask)
		ask = slices.DeleteFunc(ask, func(i int) bool {
			number, err := int(results[i].Partition), results[i].Err
			return !staleMetadata(err) && (!leaderless(err) ||
				len(t.Partitions[number].Replicas) < 2)
		})
		if len(ask) == 0 || !r.again(ctx, results[ask[0]].Err) {
			return results, nil
		}
		if t, err = c.Refresh(ctx, topic); err != nil {
			return nil, err
		}
	}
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
			for _, i := range positions {
				number := results[i].Partition
				request.Items = append(request.Items,
					proto.ListOffsetsItem{TopicID: t.ID, Partition: number,
						LeaderEpoch: t.Partitions[number].LeaderEpoch, Kind: spec.kind,
						TimestampMs: spec.ms})
			}
			response, err := callNode[proto.ListOffsetsResponse](ctx, c.cluster, leader, request)
			if err == nil && len(response.Items) != len(positions) {
				err = ErrInternal.Errorf("the broker returned %d results for %d offsets", len(response.Items), len(positions))
			}
			for n, i := range positions {
				if err != nil {
					results[i].Err = err
					continue
				}
				found := &response.Items[n]
				results[i].Err = c.respondedAbout(partKey{t.Name, results[i].Partition}, leader, found.Error.Err())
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
