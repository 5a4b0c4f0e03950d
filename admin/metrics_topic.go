package admin

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/shard"
)

const (
	// topicSeriesMax bounds the topics with series of their own; the others are
	// added up under topicOthers.
	topicSeriesMax = 1_000
	topicOthers    = alert.Others

	// partitionSeriesMax bounds the partitions with series of their own.
	partitionSeriesMax = 10_000
)

// topics writes the series per topic and per partition, both bounded.
func topics(p *page, partitions []*shard.PartitionSnapshot) {
	slices.SortFunc(partitions, byTopicAndNumber)
	var others topicSum
	topics, left := 0, 0
	for len(partitions) > 0 {
		n := 1
		for n < len(partitions) && partitions[n].Topic == partitions[0].Topic {
			n++
		}
		own := partitions[:n]
		partitions = partitions[n:]
		sum := &others
		if topics < topicSeriesMax {
			topics++
			sum = &topicSum{}
			for i := range own[:min(n, max(0, partitionSeriesMax-left))] {
				if p.values != nil {
					break // partitions have no history
				}
				p.declared(own[i], ofPartition, label{"topic", own[i].Topic},
					label{"partition", strconv.FormatUint(uint64(own[i].Number), 10)})
			}
		}
		left += n
		sum.partitions += n
		for i := range own {
			sum.samples.add(own[i], ofTopic)
		}
		if sum != &others {
			sum.write(p, own[0].Topic)
		}
	}
	if others.partitions > 0 {
		others.write(p, topicOthers)
	}
	p.gauge("pulsemq_partitions_without_series",
		"Partitions without their own time series, because the series limit was reached.",
		float64(max(0, left-partitionSeriesMax)))
}

func byTopicAndNumber(a, b *shard.PartitionSnapshot) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
}

// topicSum adds up the partitions of one topic.
type topicSum struct {
	partitions int
	samples    samples
}

func (s *topicSum) write(p *page, topic string) {
	at := label{"topic", topic}
	p.gauge("pulsemq_topic_partitions", "Partitions of a topic on this node.",
		float64(s.partitions), at)
	p.series(s.samples, at)
}
