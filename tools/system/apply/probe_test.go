package apply

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

const (
	signIn     = "sign in"
	administer = "administer"
)

// observe returns what the broker stores, what each client can do, and which jobs each group runs.
func (s *site) observe() *state {
	found := s.describe()
	if len(found.principals) > 0 {
		for _, name := range slices.Concat(userNames, adminNames, []string{deployer, tokenName}) {
			if name == tokenName || found.has(name) {
				s.withKafka(name, func(k *kgo.Broker) { s.probeAccess(found, name, k) })
			}
		}
	}
	s.probeGroups(found)
	return found
}

// administrator returns a user who can sign in and change permissions, or "" if there is none.
func (s *site) administrator() (name string) {
	for _, p := range must(s.admin.DescribeAccess(s.ctx)).Principals {
		if isUser(p.Name) && (name == "" || slices.Contains(p.Roles, "role:admin")) &&
			(slices.Contains(adminNames, p.Name) || p.Name == deployer) {
			s.withKafka(p.Name, func(k *kgo.Broker) {
				if _, administers := s.probeSignIn(k); administers {
					name = p.Name
				}
			})
		}
	}
	return name
}

// visibleTopics returns the topics that a user can list, or none if it can't sign in.
func (s *site) visibleTopics(user string) (names []string) {
	s.withKafka(user, func(k *kgo.Broker) {
		if signsIn, _ := s.probeSignIn(k); signsIn {
			for _, t := range must(kmsg.NewPtrMetadataRequest().RequestWith(s.ctx, k)).Topics {
				names = append(names, *t.Topic)
			}
		}
	})
	return names
}

// probeSignIn asks for an invalid ACL, which only an administrator is told about.
func (s *site) probeSignIn(k *kgo.Broker) (signsIn, administers bool) {
	request := kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{Principal: "no kind", Host: "*",
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "*", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow}}}
	response, err := request.RequestWith(s.ctx, k)
	if errors.Is(err, kerr.SaslAuthenticationFailed) {
		return false, false
	}
	check(err)
	return true, response.Results[0].ErrorCode != kerr.ClusterAuthorizationFailed.Code
}

// probeAccess reads, writes and alters each topic, and sends a heartbeat to each group. Kafka's protocol
// checks permissions by name, so the result doesn't depend on which of them exist.
func (s *site) probeAccess(found *state, name string, k *kgo.Broker) {
	signsIn, administers := s.probeSignIn(k)
	if !signsIn {
		return
	}
	found.note(name, can, signIn, true)
	found.note(name, can, administer, administers)
	note := func(action string, code int16) {
		found.note(name, can, action, code != kerr.TopicAuthorizationFailed.Code && code != kerr.GroupAuthorizationFailed.Code)
	}
	fetch, produce, alter := kmsg.NewPtrFetchRequest(), kmsg.NewPtrProduceRequest(), kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.ValidateOnly = true
	for _, topic := range slices.Concat(topicNames, deadLetterTopics) {
		first := kmsg.NewFetchRequestTopicPartition()
		first.PartitionMaxBytes = 1
		fetch.Topics = append(fetch.Topics, kmsg.FetchRequestTopic{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{first}})
	}
	for _, topic := range topicNames {
		produce.Topics = append(produce.Topics, kmsg.ProduceRequestTopic{Topic: topic,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: kafkaBatch(name)}}})
		alter.Resources = append(alter.Resources, kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("-1")}}})
	}
	for _, t := range must(fetch.RequestWith(s.ctx, k)).Topics {
		if code := t.Partitions[0].ErrorCode; !slices.Contains(deadLetterTopics, t.Topic) {
			note("read topic "+t.Topic, code)
		} else if code != kerr.TopicAuthorizationFailed.Code {
			found.deadLetterReaders[t.Topic] = append(found.deadLetterReaders[t.Topic], name)
		}
	}
	for _, t := range must(produce.RequestWith(s.ctx, k)).Topics {
		note("write topic "+t.Topic, t.Partitions[0].ErrorCode)
	}
	for _, r := range must(alter.RequestWith(s.ctx, k)).Resources {
		note("alter topic "+r.ResourceName, r.ErrorCode)
	}
	for _, group := range groupNames {
		heartbeat := kmsg.HeartbeatRequest{Group: group, MemberID: "probe"}
		note("read group "+group, must(heartbeat.RequestWith(s.ctx, k)).ErrorCode)
	}
}

// kafkaBatch encodes a batch with one record.
func kafkaBatch(key string) []byte {
	const lengthEnd, checksumEnd = 12, 21
	record := kmsg.Record{Key: []byte(key), Value: []byte("probe")}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{Magic: 2, PartitionLeaderEpoch: -1, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: 1, Records: record.AppendTo(nil)}
	encoded := batch.AppendTo(nil)
	batch.Length = int32(len(encoded) - lengthEnd)
	batch.CRC = int32(crc32.Checksum(encoded[checksumEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return batch.AppendTo(nil)
}

// probes numbers the probes of all sites, because a mirror copies the jobs of its source's probes.
var probes atomic.Int64

// probeGroups sends one job of each kind to each topic that a group reads, and records which ones the
// group runs. A last job, which every filter selects, marks the end.
func (s *site) probeGroups(found *state) {
	label := fmt.Sprint("probe ", probes.Add(1), " ")
	producer := must(s.client.NewProducer())
	defer func() { check(producer.Close(s.ctx)) }()
	sent := map[string]bool{}
	for _, group := range groupNames {
		topics := slices.DeleteFunc(slices.Clone(topicNames), func(topic string) bool {
			return !found.holds("group "+group, started, topic) || found.isMirror(topic)
		})
		if len(topics) == 0 || found.setting("group "+group, "paused") == "true" {
			continue
		}
		for _, topic := range topics {
			if !sent[topic] {
				sent[topic] = true
				s.sendJobs(producer, topic, label)
			}
		}
		s.runJobs(found, group, topics, label)
	}
}

const lastJob = "last"

func (s *site) sendJobs(producer *pulsemq.Producer, topic, label string) {
	send := func(name string, kinds ...string) {
		m := &pulsemq.Message{Topic: topic, Partition: pulsemq.PartitionNumber(0), Key: []byte(label + name), Value: []byte(name)}
		for _, kind := range kinds {
			m.Headers = append(m.Headers, pulsemq.Header{Key: kind, Value: []byte("yes")})
		}
		must(producer.Send(s.ctx, m))
	}
	send("other")
	for _, kind := range jobKinds {
		send(kind, kind)
	}
	send(lastJob, jobKinds...)
}

func (s *site) runJobs(found *state, group string, topics []string, label string) {
	result := func(topic, kind string) fact { return fact{"group " + group, runs, kind + " jobs of " + topic} }
	for _, topic := range topics {
		for _, kind := range append(slices.Clone(jobKinds), "other") {
			found.facts[result(topic, kind)] = no
		}
	}
	ctx := processtest.Context(s.t)
	worker := must(s.client.NewQueueConsumer(group, pulsemq.QueueTopics(topics...), pulsemq.QueuePrefetch(100)))
	for remaining := len(topics); remaining > 0; {
		job := must(worker.Poll(ctx))
		if kind, current := strings.CutPrefix(string(job.Key), label); current && kind == lastJob {
			remaining--
		} else if current {
			found.facts[result(job.Topic, kind)] = yes
		}
		job.Ack()
	}
	check(worker.Close(ctx))
}
