package kafka

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// This file has the scenarios for admin clients.

func newTopicsAndPartitionsAreUsable(s *scenario) {
	s.createTopic(3)
	s.awaitFailover()
	s.ask(`CreatePartitions {"Topics":[{"Topic":"$Name","Count":5}]}`)
	s.awaitTopic(s.name, 5)
	topics, records := []string{s.name}, s.records(s.name, 5)
	for replicas := 1; replicas <= 3; replicas++ {
		topic := fmt.Sprint(s.name, replicas)
		s.create(topic, scenarioPartitions, replicas)
		topics, records = append(topics, topic), append(records, s.records(topic, scenarioPartitions)...)
	}
	s.send(s.client(), records...)
	s.expect(s.reader(kgo.ConsumeTopics(topics...)), records)
	s.ask(`DeleteTopics {"TopicNames":["$Name"],"Topics":[{"Topic":"$Name"}]}`)
	s.awaitTopic(s.name, 0)
	s.create(s.name, scenarioPartitions, 3)
}

func twoReplicasSurviveAFailure(s *scenario) {
	s.createTopic(2)
	before := s.send(s.admin)
	s.awaitFault()
	s.expect(s.reader(), before, s.send(s.admin))
}

// reassign moves the only replica of partition 0.
func (s *scenario) reassign(topic string, node int32) {
	s.Helper()
	s.ask(`AlterPartitionAssignments {"Topics":[{"Topic":%q,"Partitions":[{"Replicas":[%d]}]}]}`, topic, node)
	s.await(func() error {
		p := s.partitions(topic)[0]
		return process.Want(slices.Equal(p.Replicas, []int32{node}), "got %+v, want only node %d", p, node)
	})
}

func reassignmentKeepsMessagesAndOffsets(s *scenario) {
	if s.create(s.name, 1, 1); s.expired {
		s.expire(s.sendBatch(0))
	}
	s.reassign(s.name, 1)
	sent := s.sendBatch(0, 0, 0)
	s.resetTo(sent[1])
	s.awaitFailover()
	s.reassign(s.name, 2)
	s.expect(s.member(), sent[1:], s.sendBatch(0))
}

// kminion creates its canary topic in this way.
func topicGetsItsAssignedReplicas(s *scenario) {
	s.awaitFailover()
	s.ask(`CreateTopics {"Topics":[{"Topic":"$Name","NumPartitions":-1,"ReplicationFactor":-1,
		"ReplicaAssignment":[{"Partition":0,"Replicas":[2]},{"Partition":1,"Replicas":[1]}]}]}`)
	s.awaitTopic(s.name, 2)
	for _, p := range s.partitions(s.name) {
		if want := 2 - p.Partition; p.Leader != want {
			s.Errorf("got %+v, want the leader %d", p, want)
		}
	}
	s.expect(s.reader(), s.send(s.admin, s.records(s.name, 2)...))
}

func settingsReadBackAsGiven(s *scenario) {
	s.createTopic(3)
	sent := s.send(s.admin)
	s.awaitFailover()
	s.alter(kmsg.ConfigResourceTypeTopic, "retention.ms=9223372036854775807", "retention.bytes=100000", "segment.ms=100",
		"max.message.bytes=100000000", "compression.type=zstd", "flush.messages=1", "min.insync.replicas=1",
		"unclean.leader.election.enable=true")
	s.expect(s.reader(), sent, s.send(s.admin))
}

func listingsAreComplete(s *scenario) {
	s.createTopic(3)
	s.resetTo(s.transact(s.transactional(), kgo.TryCommit)...)
	s.awaitFailover()
	s.ask(`DescribeGroups {"Groups":["$Name"]}`) // Kafka omits the entries of a coordinator that is not ready
	s.ask(`DescribeTransactions {"TransactionalIDs":["$Name"]}`)
	if !slices.ContainsFunc(s.ask(`ListGroups {}`).(*kmsg.ListGroupsResponse).Groups,
		func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == s.name }) {
		s.Error("the group is not listed")
	}
	if !slices.ContainsFunc(s.ask(`ListTransactions {}`).(*kmsg.ListTransactionsResponse).TransactionStates,
		func(x kmsg.ListTransactionsResponseTransactionState) bool { return x.TransactionalID == s.name }) {
		s.Error("the transactional ID is not listed")
	}
	if got := s.ask(`OffsetFetch {"Group":"$Name"}`).(*kmsg.OffsetFetchResponse).Topics; len(got) != 1 || len(got[0].Partitions) != scenarioPartitions {
		s.Errorf("got %+v, want an offset for each partition", got)
	}
	s.await(func() error {
		m := s.ask(`Metadata {"Topics":[{"Topic":"$Name"}]}`).(*kmsg.MetadataResponse)
		return process.Want(!slices.ContainsFunc(m.Topics[0].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			return len(p.Replicas) != 3 || len(p.ISR) != len(m.Brokers)
		}), "got %+v, want three replicas, which are in sync if they are up", m)
	})
}

func unrelatedACLKeepsConnections(s *scenario) {
	admin, app, other := s.login("admin"), s.login("app"), s.name+".cards"
	fetch := func(topic string) error {
		return firstError(app.ask(s.request(`Fetch {"Version":11,"Topics":[{"Topic":%q,"Partitions":[{"CurrentLeaderEpoch":-1}]}]}`, topic)))
	}
	create := func(acl kmsg.CreateACLsRequestCreation) {
		must(s, firstError(admin.ask(&kmsg.CreateACLsRequest{Version: 2, Creations: []kmsg.CreateACLsRequestCreation{acl}})))
	}
	create(parseACL(s.T, "User:app READ TOPIC "+s.name+"+"))
	s.create(s.name, 1, 1)
	s.reassign(s.name, 1)
	s.await(func() error { return fetch(s.name) })
	deny := parseACL(s.T, "User:* ALL TOPIC "+other)
	deny.PermissionType = kmsg.ACLPermissionTypeDeny
	create(deny)
	s.await(func() error {
		err := firstError(app.ask(s.request(`Metadata {"Version":9,"Topics":[{"Topic":%q}]}`, other)))
		return process.Want(errors.Is(err, kerr.TopicAuthorizationFailed), "got %v, want a denial", err)
	})
	must(s, fetch(s.name))
}

// librdkafka retries a creation only after NOT_CONTROLLER or a lost connection.
func stoppingNodeRedirectsTopicCreation(s *scenario) {
	var clients sync.WaitGroup
	for range 4 {
		c := dial(s.T, s.cluster.addresses[failingNode-1])
		m := s.request(`CreateTopics {"Version":4,"ValidateOnly":true,"Topics":[{"Topic":"$Name","NumPartitions":1,"ReplicationFactor":1}]}`)
		s.await(func() error { return firstError(c.ask(m)) })
		clients.Go(func() {
			for response, closed := c.try(m); closed == nil; response, closed = c.try(m) {
				if err := firstError(response); err != nil && !errors.Is(err, kerr.NotController) {
					s.Errorf("got %v, want success or NOT_CONTROLLER", err)
					return
				}
			}
		})
	}
	s.cluster.terminate()
	clients.Wait()
}
