package main

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// A Kafka group commits offsets in the events topic. In a cluster, that topic has fewer than three replicas,
// so some of its partitions are offline during an outage, while the group's coordinator is up.

const (
	eventPartitions = 3

	// eventsPerPartition exceeds the number of commits in a history.
	eventsPerPartition = 40
)

func (a *application) eventsTopic() string { return a.name + ".events" }

func (a *application) kafkaGroup() string { return a.name + ".kafka" }

// rewound is how kafkajs resets a partition to its earliest offset. rewoundGroup commits nothing else.
var rewound = offsets{0: -2}

func (a *application) rewoundGroup() string { return a.name + ".rewound" }

// checkRewound checks that a restart, a backup and a mirror keep a negative commit. Other routes may drop it, but must not
// turn it into an offset.
func (a *application) checkRewound() {
	got := a.fetchOffsets(a.rewoundGroup(), a.eventsTopic())
	mayDrop := a.route == "bucket" || strings.HasPrefix(a.route, "upgrade")
	if !maps.Equal(got, rewound) && (len(got) > 0 || !mayDrop) {
		fail("wrong offset", "group %s has the offsets %v, but committed %v", a.rewoundGroup(), got, rewound)
	}
}

func (a *application) hasEvents() bool {
	return a.uses("kafka-commit", "offline-commits", "pinned", "reassign")
}

func offsetName(partition uint32) string { return fmt.Sprint("offset in partition ", partition) }

func (a *application) setUpEvents() {
	topic := a.eventsTopic()
	a.facts.get("topic " + topic).set(present)
	if a.has("pinned") && a.has("cluster") && a.broker.release != release05 {
		for partition, nodes := range spread {
			a.pin(partition).set(fmt.Sprint(nodes))
		}
		a.createAssigned(topic, spread)
	} else {
		must(a.admin.CreateTopic(a.ctx, pulsemq.TopicSpec{Name: topic, Partitions: eventPartitions, Replicas: 1}))
	}
	for i := range uint32(eventPartitions * eventsPerPartition) {
		check(a.producer.SendAsync(a.ctx, &pulsemq.Message{Topic: topic, Partition: pulsemq.PartitionNumber(i % eventPartitions),
			Value: []byte("event")}, nil))
	}
	check(a.producer.Flush(a.ctx))
	if a.uses("kafka-commit") {
		a.commitOffsets(a.rewoundGroup(), topic, rewound)
	}
}

// advance commits the next offset in some partitions.
func (a *application) advance(partitions ...uint32) {
	next := offsets{}
	for _, p := range partitions {
		a.eventsRead[p]++
		next[p] = a.eventsRead[p]
		a.facts.get(offsetName(p)).set(fmt.Sprint(next[p]))
	}
	a.commitOffsets(a.kafkaGroup(), a.eventsTopic(), next)
}

func (a *application) kafkaCommit(r *rand.Rand) bool {
	a.advance(some(r, []uint32{0, 1, 2})...)
	return true
}

func (o offsets) addTo(found observed) observed {
	for partition, offset := range o {
		found.add(offsetName(partition), fmt.Sprint(offset))
	}
	return found
}

// checkOffsets compares both kinds of offset fetch with the model. The one for all topics depends on the
// coordinator's index, and comes first because the other one repairs that index.
func (a *application) checkOffsets() {
	committed := facts{}
	for p := range uint32(eventPartitions) {
		committed[offsetName(p)] = a.facts.get(offsetName(p))
	}
	for _, partitions := range [][]int32{nil, {0, 1, 2}} {
		if f := committed.compare(a.fetchOffsets(a.kafkaGroup(), a.eventsTopic(), partitions...).addTo(observed{})); f != nil {
			fail(f.kind, "%s, in a fetch for the partitions %v", f.text, partitions)
		}
	}
}

// storedOffsets returns the offsets that the partitions have. They lack deferred commits.
func (a *application) storedOffsets(group, topic string) offsets {
	stored := offsets{}
	if all, err := a.admin.GroupOffsetsIn(a.ctx, group, topic); !errors.Is(err, pulsemq.ErrUnknownGroup) {
		for _, o := range must(all, err) {
			if check(o.Err); o.Committed >= 0 {
				stored[o.Partition] = o.Committed
			}
		}
	}
	return stored
}

// agreedOffsets waits until the coordinator has forwarded its deferred commits, so that both protocols
// return the same offsets.
func (a *application) agreedOffsets(group, topic string) (stored offsets) {
	a.await("inconsistent offsets", func() error {
		fetched := a.fetchOffsets(group, topic)
		stored = a.storedOffsets(group, topic)
		return process.Want(maps.Equal(fetched, stored), "Kafka clients get %v for group %s, but the partitions have %v", fetched, group, stored)
	})
	return stored
}

func (a *application) observeOffsets(found observed) {
	if a.uses("kafka-commit") {
		a.checkRewound()
	}
	a.checkOffsets()
	a.agreedOffsets(a.kafkaGroup(), a.eventsTopic()).addTo(found)
}

// commitOffline commits in all partitions while a node is down.
func (a *application) commitOffline() {
	a.doing = "during an outage"
	if a.checkOffsets(); !a.has("offline-commits") {
		return
	}
	a.advance(0, 1, 2)
	for _, p := range must(a.admin.DescribeTopic(a.ctx, a.eventsTopic())).Partitions {
		// The bucket route flushes only the coordinators' logs, which have the deferred commits.
		offline := len(p.Replicas) < nodes && slices.Contains(p.Replicas, outageNode)
		if a.offline[p.Number] = offline; offline || a.route != "bucket" {
			a.facts.get(offsetName(p.Number)).protect()
		}
	}
	a.checkOffsets()
}

// prepareOutage lets a Kafka consumer resume on the recovered cluster. It also puts partitions on the node that
// will fail, because a restore or a mirror may have given the topic three replicas.
func (a *application) prepareOutage() {
	a.doing = "using the recovered cluster"
	recovered := a.agreedOffsets(a.kafkaGroup(), a.eventsTopic()).addTo(observed{})
	for p := range uint32(eventPartitions) {
		a.facts.get(offsetName(p)).set(append(recovered[offsetName(p)], absent)[0])
	}
	a.requestReassignment(a.eventsTopic(), 0, spread...)
	for partition, nodes := range spread {
		a.awaitReplicas(partition, nodes)
	}
	a.advance(0)
	a.facts.protect()
	a.checkOffsets()
}
