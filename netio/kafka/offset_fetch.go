package kafka

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// codeUnstableOffsetCommit makes a client fetch the offset again.
const codeUnstableOffsetCommit code = 88

type fetchedOffset = kmsg.OffsetFetchResponseGroupTopicPartition

// offsetFetch handles OffsetFetch, which covers one group before version 8 and several from then
// on.
func (s *session) offsetFetch(m *kmsg.OffsetFetchRequest) {
	groups := distinct(m.Groups, func(g kmsg.OffsetFetchRequestGroup) string { return g.Group })
	if m.Version < 8 {
		g := kmsg.OffsetFetchRequestGroup{Group: m.Group}
		if m.Topics != nil || m.Version < 2 {
			g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
		}
		for _, t := range m.Topics {
			g.Topics = append(g.Topics,
				kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
		}
		groups = append(groups, g)
	}
	all := slices.ContainsFunc(groups, func(g kmsg.OffsetFetchRequestGroup) bool {
		return g.Topics == nil || isLagScrape(g.Topics, m.RequireStable)
	})
	names := make([]string, len(groups))
	for i := range groups {
		names[i] = groups[i].Group
	}
	s.checkView(all, names, func(current bool) { s.fetchGroups(m, groups, names, current) })
}

// scrapePartitionsMin is the number of partitions from which asking each shard is cheaper than asking each partition.
const scrapePartitionsMin = 64

// isLagScrape reports whether a request may name many partitions in which the group has no offset.
func isLagScrape(topics []kmsg.OffsetFetchRequestGroupTopic, stable bool) bool {
	partitions := 0
	for _, t := range topics {
		partitions += len(t.Partitions)
	}
	return !stable && partitions >= scrapePartitionsMin
}

// checkView reports to next whether this node's metadata is current, if the request needs all
// offsets of a group. To find them, the coordinator asks the partition leaders that the metadata lists,
// and a former leader would miss offsets that were committed on the new one.
func (s *session) checkView(all bool, groups []string, next func(current bool)) {
	if !all {
		next(true)
		return
	}
	p, current := &plan{session: s}, false
	p.admin(&mail.MetadataEpoch{}, func(a *mail.Response, e *proto.Error) {
		s.reactor.Refresh()
		current = e == nil && s.reactor.View().Epoch() >= a.Body.(*mail.MetadataEpoch).Epoch
	})
	p.nextUnlessDeposed(groups, func() { next(current) })
}

func (s *session) fetchGroups(m *kmsg.OffsetFetchRequest, groups []kmsg.OffsetFetchRequestGroup,
	names []string, viewIsCurrent bool) {
	response := &kmsg.OffsetFetchResponse{Groups: make([]kmsg.OffsetFetchResponseGroup,
		len(groups))}
	p := &plan{session: s}
	for i, g := range groups {
		response.Groups[i].Group = g.Group
		if g.Topics == nil {
			p.fetchAllOffsets(m.RequireStable, viewIsCurrent, &response.Groups[i])
		} else {
			p.fetchOffsets(g.Topics, m.RequireStable, viewIsCurrent, &response.Groups[i])
		}
	}
	p.nextUnlessDeposed(names, func() {
		if m.Version < 8 {
			s.respond(offsetsOfOneGroup(&response.Groups[0]))
			return
		}
		s.respond(response)
	})
}

func (p *plan) fetchOffsets(topics []kmsg.OffsetFetchRequestGroupTopic, stable, viewIsCurrent bool,
	group *kmsg.OffsetFetchResponseGroup) {
	wanted := &mail.GroupOffsets{Op: mail.OffsetsFetch, Stable: stable, Scan: viewIsCurrent && isLagScrape(topics, stable)}
	var indexes []*fetchedOffset
	requested := make(map[core.PartitionID]bool)
	for _, t := range topics {
		topic := p.session.topic(t.Topic, proto.RightSee)
		results := make([]fetchedOffset, 0, len(t.Partitions))
		for _, number := range t.Partitions {
			exists := hasOffsets(topic, number)
			if exists && requested[topic.Partitions[number].ID] {
				continue
			}
			results = append(results, fetchedOffset{Partition: number, Offset: -1, LeaderEpoch: -1,
				Metadata: new(string)})
			if codeOf(topic.err) == codeTopicNotAllowed {
				results[len(results)-1].ErrorCode = int16(codeTopicNotAllowed)
			}
			if exists {
				requested[topic.Partitions[number].ID] = true
				wanted.Offsets = append(wanted.Offsets, mail.GroupOffset{Topic: topic.Topic,
					Number: core.PartitionNumber(number), Offset: -1, LastEpoch: -1})
				indexes = append(indexes, &results[len(results)-1])
			}
		}
		group.Topics = append(group.Topics,
			kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, Partitions: results})
	}
	p.group(&mail.KafkaCommand{Group: group.Group, Request: wanted},
		func(_ *mail.Response, e *proto.Error) {
			group.ErrorCode = fetchedCodeOf(wanted, e)
			for i, index := range indexes {
				if e == nil {
					*index = fetched(&wanted.Offsets[i])
				}
				index.ErrorCode = cmp.Or(group.ErrorCode, index.ErrorCode)
			}
		})
}

func (p *plan) fetchAllOffsets(stable, viewIsCurrent bool, group *kmsg.OffsetFetchResponseGroup) {
	if !viewIsCurrent {
		group.ErrorCode = int16(codeCoordinatorLoading)
		if p.session.mayHaveLostGroup(group.Group) { // the client would keep retrying here
			group.ErrorCode = int16(codeNotCoordinator)
		}
		return
	}
	found := &mail.GroupOffsets{Op: mail.OffsetsFetchAll, Stable: stable}
	p.group(&mail.KafkaCommand{Group: group.Group, Request: found},
		func(_ *mail.Response, e *proto.Error) {
			if group.ErrorCode = fetchedCodeOf(found, e); group.ErrorCode != 0 {
				return
			}
			for i := range found.Offsets {
				o := &found.Offsets[i]
				missing := o.Offset == -1 && o.Code != proto.CodeTransactionBusy
				if missing || !p.session.canSee(o.Topic.Name) {
					continue
				}
				if n := len(group.Topics); n == 0 || group.Topics[n-1].Topic != o.Topic.Name {
					group.Topics = append(group.Topics,
						kmsg.OffsetFetchResponseGroupTopic{Topic: o.Topic.Name,
							TopicID: o.Topic.ID})
				}
				t := &group.Topics[len(group.Topics)-1]
				t.Partitions = append(t.Partitions, fetched(o))
			}
		})
}

// fetchedCodeOf returns the error code for a group in an OffsetFetch response. If any partition
// failed, the whole group fails, because clients retry only group errors. Reporting "no offset" for
// the partition would make them reset their position. The exception is an offset that is not stable
// yet, which clients expect to be reported for its partition.
func fetchedCodeOf(offsets *mail.GroupOffsets, e *proto.Error) int16 {
	if e != nil {
		return groupCodeOf(e)
	}
	for i := range offsets.Offsets {
		switch offsets.Offsets[i].Code {
		case proto.CodeNone, proto.CodeUnknownTopic, proto.CodeTransactionBusy:
		default:
			return int16(codeCoordinatorLoading)
		}
	}
	return int16(codeNone)
}

// fetched converts an offset, reporting epoch 0 as unknown. PulseMQ's epochs start at 1, so a
// consumer would interpret 0 as log truncation.
func fetched(o *mail.GroupOffset) fetchedOffset {
	result := fetchedOffset{Partition: int32(o.Number), Offset: committedOffset(o.Offset), Metadata: &o.Metadata,
		LeaderEpoch: cmp.Or(o.LastEpoch, -1)}
	if o.Code == proto.CodeTransactionBusy {
		result.ErrorCode = int16(codeUnstableOffsetCommit)
	}
	return result
}

func offsetsOfOneGroup(group *kmsg.OffsetFetchResponseGroup) *kmsg.OffsetFetchResponse {
	response := &kmsg.OffsetFetchResponse{ErrorCode: group.ErrorCode}
	for _, t := range group.Topics {
		topic := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
		}
		response.Topics = append(response.Topics, topic)
	}
	return response
}
