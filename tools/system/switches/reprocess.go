package main

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// These say how a group starts over.
const (
	sameKind     = "same-kind"     // it is deleted and created again
	otherKind    = "other-kind"    // a consumer group comes back as a queue group, or the reverse
	deleteOffset = "delete-offset" // Kafka's OffsetDelete removes one partition's offset
)

// These say what happens to the mirror in the meantime.
const (
	mirrorUp      = "mirror-up"
	mirrorDown    = "mirror-down"
	mirrorRestart = "mirror-restart" // between the deletion and the new group
)

// reprocess lets a new group read a whole topic, and then makes it start over at the active site. The group stays
// stopped, so the standby's old offsets are higher than the new ones.
func (w *world) reprocess(kind, how, topic, mirror string) {
	w.bringBack()
	w.sendToAll()
	w.join(kind, false, topic, activeOnly)
	g := w.groups[len(w.groups)-1]
	w.settle(g)
	w.stopGroup(g)
	w.awaitMirrorRound()
	if mirror == mirrorDown {
		w.killMirrorsInto(w.standby)
	}
	first, admin := partition{topic, 0}, w.active.client.Admin()
	keepsGroup := how == deleteOffset && kind != workerKind
	if keepsGroup {
		w.active.deleteOffset(g.name, first)
		w.ledger.oweAgain(g, first)
	} else {
		check(admin.DeleteGroup(w.ctx, g.name))
		w.ledger.oweAgain(g, partitionsOf(topic)...)
	}
	if mirror == mirrorRestart {
		w.restartMirror()
	}
	if mirror != mirrorDown {
		w.awaitMirrorRound()
	}
	if how == otherKind && kind == workerKind {
		g.kind = sdkKind
	} else if how == otherKind {
		g.kind = workerKind
	}
	if g.kind == workerKind {
		must(admin.CreateQueue(w.ctx, pulsemq.QueueSpec{Name: topic, Group: g.name, KeepTopic: true}))
	} else if !keepsGroup {
		w.active.commit(g.name, first, 0) // it has no offset in the other partition yet
	}
	w.awaitMirrorRound()
}

// oweAgain records that a group must get the messages of some partitions again.
func (l *ledger) oweAgain(g *group, partitions ...partition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(g.handledAt, func(id int, _ string) bool { return slices.Contains(partitions, l.messages[id].partition) })
}

func (s *site) deleteOffset(group string, p partition) {
	client := s.connectTool()
	defer client.Close()
	request := &kmsg.OffsetDeleteRequest{Group: group, Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: p.topic,
		Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: int32(p.number)}}}}}
	response := must(request.RequestWith(s.world.ctx, client))
	check(kerr.ErrorForCode(response.ErrorCode))
	check(kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
}
