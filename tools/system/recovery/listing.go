package main

import (
	"context"
	"errors"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// A coordinator can be restored from before a group that its partitions know. It must then find that group.

// awaitListedGroups waits until every group that has state in a partition is listed.
func (a *application) awaitListedGroups() {
	for _, name := range a.groupNames {
		if a.partitionsHaveJobs(name) {
			awaitListed(a.ctx, a.admin, name, pulsemq.GroupQueue)
		}
	}
	for _, name := range a.groupsWithOffsets() {
		awaitListed(a.ctx, a.admin, name, pulsemq.GroupStream)
	}
}

func awaitListed(ctx context.Context, admin *pulsemq.Admin, group string, kind pulsemq.GroupKind) {
	await(ctx, "unlisted group", func() error {
		d, err := admin.DescribeGroup(ctx, group)
		if errors.Is(err, pulsemq.ErrUnknownGroup) {
			return process.Want(false, "%s is not listed, although a partition has its state", group)
		}
		if check(err); d.Kind != kind {
			fail("wrong group", "%s is listed as a %v group, want %v", group, d.Kind, kind)
		}
		return nil
	})
}

// partitionsHaveJobs reports whether one of the topic's partitions keeps jobs for a queue group.
func (a *application) partitionsHaveJobs(group string) bool {
	partitions, err := a.admin.DescribeQueueIn(a.ctx, group, a.name)
	if !errors.Is(err, pulsemq.ErrUnknownGroup) {
		check(err)
	}
	return slices.ContainsFunc(partitions, func(p pulsemq.QueuePartition) bool { return p.Err == nil })
}

// groupsWithOffsets returns the consumer groups for which a Kafka client gets an offset.
func (a *application) groupsWithOffsets() (groups []string) {
	if len(a.fetchOffsets(a.consumerGroup(), a.name)) > 0 {
		groups = append(groups, a.consumerGroup())
	}
	if a.hasEvents() && len(a.fetchOffsets(a.kafkaGroup(), a.eventsTopic())) > 0 {
		groups = append(groups, a.kafkaGroup())
	}
	return groups
}

// deleteConsumerGroups checks that the consumer groups can be deleted with their offsets.
func (a *application) deleteConsumerGroups() {
	for _, name := range a.groupsWithOffsets() {
		if name == a.kafkaGroup() && a.has("cluster") { // the last outage needs it
			continue
		}
		if check(a.admin.DeleteGroup(a.ctx, name)); slices.Contains(a.groupsWithOffsets(), name) {
			fail("wrong offset", "the deleted group %s still has offsets", name)
		}
	}
}

// The bucket route creates these groups after their coordinators' last restore points.
const (
	lateTopic         = "late"
	lateQueueGroup    = "late.workers"
	lateConsumerGroup = "late.readers"
)

func (b *batch) createLateTopic(admin *pulsemq.Admin) {
	must(admin.CreateTopic(b.ctx, pulsemq.TopicSpec{Name: lateTopic, Partitions: 1,
		Config: map[string]string{"remote.restore.point.ms": "10s"}}))
}

// postponeLatePoints changes the late groups' coordinators, which would otherwise upload their next change at once.
// It returns the coordinators' partitions.
func (b *batch) postponeLatePoints(admin *pulsemq.Admin) []pulsemq.PartitionDescription {
	b.createLateGroups(admin)
	check(admin.DeleteGroup(b.ctx, lateQueueGroup))
	check(admin.DeleteGroup(b.ctx, lateConsumerGroup))
	return must(admin.DescribeTopic(b.ctx, core.GroupsTopic)).Partitions
}

func (b *batch) createLateGroups(admin *pulsemq.Admin) {
	must(admin.CreateQueue(b.ctx, pulsemq.QueueSpec{Name: lateTopic, Group: lateQueueGroup, KeepTopic: true}))
	check(admin.SeekGroup(b.ctx, lateConsumerGroup, lateTopic, offsets{0: 0}, false))
}

// uploadLateGroups creates the groups, and waits until their partition's restore point has them. Their coordinators
// must upload none, unless they have had a new leader since postponeLatePoints. A new leader uploads at once.
func (b *batch) uploadLateGroups(admin *pulsemq.Admin, coordinators []pulsemq.PartitionDescription) {
	partitions := func(topic string) []pulsemq.RemotePartition {
		topics := must(admin.DescribeRemote(b.ctx, topic))
		return topics[slices.IndexFunc(topics, func(t pulsemq.RemoteTopic) bool { return t.Name == topic })].Partitions
	}
	before := partitions(core.GroupsTopic)
	b.createLateGroups(admin)
	goal := partitions(lateTopic)[0].Index
	await(b.ctx, "late restore point", func() error {
		p := partitions(lateTopic)[0]
		return process.Want(p.RestorePointIndex >= goal, "the partition's status is %+v", p)
	})
	for _, name := range []string{lateQueueGroup, lateConsumerGroup} {
		i := proto.PartitionForKey([]byte(name), uint32(len(before)))
		if partitions(core.GroupsTopic)[i].RestorePointIndex > before[i].Index &&
			must(admin.DescribeTopic(b.ctx, core.GroupsTopic)).Partitions[i].LeaderEpoch == coordinators[i].LeaderEpoch {
			fail("no lost group", "the coordinator of %s has a newer restore point, so the restore would not lose the group", name)
		}
	}
}

// deleteLateGroups checks that the restored broker lists both groups, and can delete them.
func (b *batch) deleteLateGroups(restored *broker) {
	client := restored.connect()
	defer client.Close()
	awaitListed(b.ctx, client.Admin(), lateQueueGroup, pulsemq.GroupQueue)
	awaitListed(b.ctx, client.Admin(), lateConsumerGroup, pulsemq.GroupStream)
	check(client.Admin().DeleteGroup(b.ctx, lateQueueGroup))
	check(client.Admin().DeleteGroup(b.ctx, lateConsumerGroup))
}
