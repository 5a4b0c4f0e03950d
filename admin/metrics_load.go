package admin

import (
	"strconv"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/shard"
)

// listedLoadMin keeps nearly idle partitions off the list of a shard's busiest ones. They would take turns
// on it, and each would leave a series in Prometheus.
const listedLoadMin = 0.01

// load writes a shard's load and its busiest partitions.
func (m *Metrics) load(p *page, s *shard.Snapshot, at label) {
	p.gauge("pulsemq_shard_load", "Fraction of the last few seconds in which the shard was working, from 0 to 1.", s.Load, at)
	for _, one := range s.Busiest {
		switch {
		case one.Load < listedLoadMin:
		case p.values != nil: // partitions have no history
			p.busiest[at.value] = append(p.busiest[at.value], report.PartitionLoad{
				Topic: one.Topic, Partition: uint32(one.Number), Follower: !one.Leader, Load: one.Load})
		case m.options.PerTopic:
			p.gauge("pulsemq_shard_partition_load",
				"Fraction of a shard's time that one of its five busiest partitions uses. Partitions below 1% are left out.",
				one.Load, at, label{"topic", one.Topic}, label{"partition", strconv.FormatUint(uint64(one.Number), 10)})
		}
	}
}
