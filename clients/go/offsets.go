package pulsemq

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// ListOffsets looks up an offset in each of the given partitions, or in all partitions if none are
// given. Failures of individual partitions are reported in their Err fields. The returned error
// applies to the whole topic or request.
func (a *Admin) ListOffsets(ctx context.Context, topic string, spec OffsetSpec,
	partitions ...uint32) ([]PartitionOffset, error) {
	return listOffsets(ctx, a.client, topic, spec, partitions)
}

// listOffsets sends one request per leader for all of its partitions, and retries partitions that
// have moved.
func listOffsets(ctx context.Context, client *Client, topic string,
	spec OffsetSpec, partitions []uint32) ([]PartitionOffset, error) {
	c := client.cluster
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
	for r := (failover{client: client}); ; {
		listOffsetsOnce(ctx, c, t, spec, results, ask)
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
func listOffsetsOnce(ctx context.Context, c *cluster.Cluster, t *cluster.Topic,
	spec OffsetSpec, results []PartitionOffset, ask []int) {
	byLeader := map[uint32][]int{}
	for _, i := range ask {
		results[i] = PartitionOffset{Partition: results[i].Partition, Offset: -1, LeaderEpoch: -1}
		number := int(results[i].Partition)
		switch {
		case number >= len(t.Partitions):
			results[i].Err = partitionError(t.Name, results[i].Partition, len(t.Partitions))
		case t.Partitions[number].Leader == 0:
			results[i].Err = ErrPartitionUnavailable.Errorf("topic %q partition %d currently has no leader",
				t.Name, number)
		default:
			leader := t.Partitions[number].Leader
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
			response, err := listOffsetsOf(ctx, c, leader, request)
			for n, i := range positions {
				if err != nil {
					results[i].Err = err
					continue
				}
				found := &response.Items[n]
				if results[i].Err = found.Error.Err(); leaderless(results[i].Err) {
					c.Suspect(leader)
				}
				if results[i].Err == nil {
					results[i].Offset, results[i].LeaderEpoch = found.Offset, found.LeaderEpoch
					if spec.actual {
						results[i].Offset = max(found.Offset, found.ActualHighWatermark)
					}
					if found.TimestampMs >= 0 {
						results[i].Timestamp = time.UnixMilli(found.TimestampMs)
					}
				}
			}
		})
	}
	leaders.Wait()
}

func listOffsetsOf(ctx context.Context, c *cluster.Cluster, leader uint32,
	request *proto.ListOffsetsRequest) (*proto.ListOffsetsResponse, error) {
	// On the consume connection, the lookup would wait behind slow fetch responses.
	live, err := c.Leader(ctx, cluster.RoleProduce, leader)
	if err != nil {
		return nil, err
	}
	response, err := conn.Call[proto.ListOffsetsResponse](ctx, live, request)
	if err == nil && len(response.Items) != len(request.Items) {
		err = ErrInternal.Errorf("the broker returned %d results for %d offsets", len(response.Items),
			len(request.Items))
	}
	return response, err
}
