package client

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fetchSession is the client's side of a connection's fetch session, for one topic.
type fetchSession struct {
	id, epoch int32
	wanted    map[int32]kmsg.FetchRequestTopicPartition
	results   map[int32]kmsg.FetchResponseTopicPartition // the latest of each partition, without records
}

// fetchInSession sends what has changed in a Fetch that lists all partitions, and completes the response
// from earlier ones. done gets nil if there is no response, or if the session has ended.
func (c *KafkaConn) fetchInSession(m *kmsg.FetchRequest, done func(kmsg.Response)) {
	s, topic := &c.session, &m.Topics[0]
	all, earlier := topic.Partitions, s.wanted
	s.wanted, topic.Partitions = map[int32]kmsg.FetchRequestTopicPartition{}, nil
	for _, p := range all {
		if old, ok := earlier[p.Partition]; !ok || old.FetchOffset != p.FetchOffset || old.PartitionMaxBytes != p.PartitionMaxBytes {
			topic.Partitions = append(topic.Partitions, p)
		}
		s.wanted[p.Partition] = p
		delete(earlier, p.Partition)
	}
	for number := range earlier {
		delete(s.results, number)
	}
	m.SessionID, m.SessionEpoch = s.id, s.epoch
	m.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: topic.Topic, Partitions: slices.Sorted(maps.Keys(earlier))}}
	c.Request(m, RequestTime, func(response kmsg.Response) {
		r, ok := response.(*kmsg.FetchResponse)
		if !ok || r.ErrorCode != 0 || r.SessionID == 0 && s.epoch > 0 {
			*s = fetchSession{}
			done(nil)
			return
		}
		if s.results == nil {
			s.results = map[int32]kmsg.FetchResponseTopicPartition{}
		}
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				s.results[p.Partition] = p
			}
		}
		r.Topics = []kmsg.FetchResponseTopic{{Topic: topic.Topic}}
		for _, wanted := range all {
			p, known := s.results[wanted.Partition]
			if !known { // the broker was too busy to look
				p.HighWatermark = -1
			}
			r.Topics[0].Partitions = append(r.Topics[0].Partitions, p)
			p.RecordBatches = nil
			if s.results[wanted.Partition] = p; p.ErrorCode != 0 {
				delete(s.results, wanted.Partition)
			}
		}
		if s.id, s.epoch = r.SessionID, s.epoch+1; s.id == 0 {
			*s = fetchSession{}
		}
		done(r)
	})
}
