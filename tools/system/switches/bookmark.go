package main

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// bookmarkGroup has no consumers. A tool sets its offsets, as kafkajs does when it resets a group with a negative commit.
const bookmarkGroup = "bookmark"

// rewindBookmark commits an offset while the mirror runs. If the partition has messages, it first commits their end.
func (w *world) rewindBookmark(p partition, offset int64) {
	w.bringBack()
	var end int64
	for _, m := range w.ledger.messages {
		if m.partition == p && m.state == available {
			end = m.offset + 1
		}
	}
	if end > 0 {
		w.active.commit(bookmarkGroup, p, end)
	}
	w.awaitMirrorRound()
	w.active.commit(bookmarkGroup, p, offset)
	w.bookmarks[p] = offset
	w.awaitMirrorRound()
}

// checkBookmarks checks that the active site returns the offsets that were last committed at either site.
func (w *world) checkBookmarks() {
	for p, want := range w.bookmarks {
		if got := w.active.fetchOffset(bookmarkGroup, p); got != want {
			fail("wrong offset", "group %s has the offset %d in %s/%d at site %s, want %d", bookmarkGroup, got, p.topic, p.number, w.active.name, want)
		}
	}
}

// connectTool returns a Kafka client whose requests identify topics by name.
func (s *site) connectTool() *kgo.Client {
	return s.connectKafka(s.world.ctx, kgo.MaxVersions(kversion.V3_9_0()))
}

func (s *site) commit(group string, p partition, offset int64) {
	client := s.connectTool()
	defer client.Close()
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group, request.Topics = group, []kmsg.OffsetCommitRequestTopic{{Topic: p.topic,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: int32(p.number), Offset: offset, LeaderEpoch: -1}}}}
	response := must(request.RequestWith(s.world.ctx, client))
	check(kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
}

func (s *site) fetchOffset(group string, p partition) int64 {
	client := s.connectTool()
	defer client.Close()
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group, request.Topics = group, []kmsg.OffsetFetchRequestTopic{{Topic: p.topic, Partitions: []int32{int32(p.number)}}}
	response := must(request.RequestWith(s.world.ctx, client))
	check(kerr.ErrorForCode(response.ErrorCode))
	found := response.Topics[0].Partitions[0]
	check(kerr.ErrorForCode(found.ErrorCode))
	return found.Offset
}
