package operate

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"

	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Shard is the load of one shard of a node.
type Shard struct {
	Node    uint32                 `json:"node"`
	Shard   int                    `json:"shard"`
	Load    float64                `json:"load"`
	Busiest []report.PartitionLoad `json:"busiest_partitions,omitempty"`
}

// Shards lists the shards of some brokers.
func Shards(brokers []report.Broker) (list []Shard) {
	for _, b := range brokers {
		for _, t := range b.Threads {
			if number, isShard := t.Shard(); isShard {
				list = append(list, Shard{b.Node, number, t.Busy, t.Busiest})
			}
		}
	}
	return list
}

// LeadingShards lists the shards that lead a topic's partitions. A shard's load covers other topics too,
// so the list is empty without the operate permission. It leaves out nodes that fail to respond.
func LeadingShards(ctx context.Context, a *pulsemq.Admin, partitions []pulsemq.PartitionDescription) []Shard {
	leading := map[uint32][]int{} // by node
	for _, p := range partitions {
		if p.Shard != nil {
			leading[p.Leader] = append(leading[p.Leader], p.Shard.Number)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, stragglerWait)
	defer cancel()
	brokers := make([]report.Broker, len(leading))
	var asking sync.WaitGroup
	for i, node := range slices.Sorted(maps.Keys(leading)) {
		asking.Go(func() {
			var status report.Status
			if document, err := a.DescribeBroker(ctx, node, report.OfStatus, nil); err == nil && json.Unmarshal(document, &status) == nil {
				brokers[i] = status.Broker
			}
		})
	}
	asking.Wait()
	return slices.DeleteFunc(Shards(brokers), func(s Shard) bool { return !slices.Contains(leading[s.Node], s.Shard) })
}
