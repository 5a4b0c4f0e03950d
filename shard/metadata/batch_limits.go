package metadata

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A batch is planned in one turn. Each of these limits stands for about 100 ms of CPU time or less (BenchmarkPlanBatch).
const (
	batchItemsMax      = 5_000
	batchNewTopicsMax  = 1_000
	batchPartitionsMax = core.PartitionsPerTopicMax // so that any single item fits
)

// checkBatchLimits rejects items that would take too long to plan. Like proto.ChangesTooLarge, the error has a limit,
// which tells a client to split them.
func (s *Service) checkBatchLimits(items []mail.BatchItem) *proto.Error {
	var topics, partitions int
	addPartitions := func(before int, after uint32) {
		if after <= core.PartitionsPerTopicMax { // planning rejects any other count at once
			partitions += max(0, int(after)-before)
		}
	}
	for _, item := range items {
		switch r := item.Request.(type) {
		case *proto.CreateTopicRequest:
			topics++
			addPartitions(0, cmp.Or(r.Partitions, s.shard.Options.Rules.PartitionsDefault))
		case *proto.AlterTopicRequest:
			if t := s.state.View().TopicByName(r.Name); t != nil {
				addPartitions(len(t.Partitions), r.Partitions)
			}
		}
	}
	return cmp.Or(checkBatchLimit("changes of topics and groups", len(items), batchItemsMax),
		checkBatchLimit("new topics", topics, batchNewTopicsMax),
		checkBatchLimit("new partitions", partitions, batchPartitionsMax))
}

func checkBatchLimit(noun string, count, limit int) *proto.Error {
	if count <= limit {
		return nil
	}
	err := proto.CodeInvalidRequest.Errorf("there are %d %s, but the limit for one atomic change is %d: make the changes in several steps",
		count, noun, limit)
	err.Limit = uint64(limit)
	return err
}
