package main

import (
	"fmt"
	"math/rand/v2"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// A consumer group is reset to the start of the replay topic, which has one partition. Until the group's next
// commit, it starts at the log start, whatever retention has deleted.

const (
	resetName = "reset of the replay group"

	// These are the values of that fact, if the group has an offset.
	marked   = "marked"
	unmarked = "unmarked"
)

// replayLog is the model of the replay topic. A message's value is its offset at the source.
type replayLog struct {
	start, end int64
	position   int64 // of the group
	rewound    bool  // a reset has lowered the group's offset
}

func (a *application) replayTopic() string { return a.name + ".replay" }

func (a *application) replayGroup() string { return a.name + ".replayers" }

func (a *application) hasReplay() bool { return a.uses("reset", "resume", "stay", "expire") }

func replayName(offset any) string { return fmt.Sprint("position of replay message ", offset) }

func (a *application) setUpReplay() {
	a.createTopic(a.replayTopic(), 1, nil)
	a.fillReplay()
}

func (a *application) fillReplay() {
	for range 3 {
		offset := a.replayLog.end
		a.replayLog.end++
		a.facts.get(replayName(offset)).set(unread)
		must(a.producer.Send(a.ctx, &pulsemq.Message{Topic: a.replayTopic(), Value: fmt.Append(nil, offset)}))
	}
}

// moveReplay changes the group's position in the model.
func (a *application) moveReplay(position int64, reset ...string) {
	log := &a.replayLog
	log.rewound, log.position = log.rewound || position < log.position, position
	a.facts.get(resetName).set(reset...)
	for offset := log.start; offset < log.end; offset++ {
		if f := a.facts.get(replayName(offset)); offset < position {
			f.set(consumed)
		} else {
			f.set(unread)
		}
	}
}

// reset seeks to the log start, as pulsectl group seek --to start does.
func (a *application) reset(*rand.Rand) bool {
	if a.broker.release == release05 { // it stores no mark
		a.moveReplay(a.replayLog.start, unmarked)
	} else {
		a.moveReplay(a.replayLog.start, marked)
	}
	check(a.admin.SeekGroup(a.ctx, a.replayGroup(), a.replayTopic(), offsets{0: a.replayLog.start}, false))
	return true
}

// resume commits the oldest message as a Kafka consumer, which ends a reset.
func (a *application) resume(*rand.Rand) bool {
	a.moveReplay(a.replayLog.start+1, unmarked)
	a.commitOffsets(a.replayGroup(), a.replayTopic(), offsets{0: a.replayLog.position})
	return true
}

// stay commits the log start itself as a Kafka consumer. Only release 0.6 takes that for a reset.
func (a *application) stay(*rand.Rand) bool {
	if a.broker.release == release06 {
		a.moveReplay(a.replayLog.start, marked)
	} else {
		a.moveReplay(a.replayLog.start, unmarked)
	}
	a.commitOffsets(a.replayGroup(), a.replayTopic(), offsets{0: a.replayLog.position})
	return true
}

// expireReplay lets retention delete all messages of the replay topic, and sends new ones.
func (a *application) expireReplay(*rand.Rand) bool {
	for log := &a.replayLog; log.start < log.end; log.start++ {
		a.facts.get(replayName(log.start)).set(anything)
	}
	a.emptyReplay()
	a.resetRetention(a.replayTopic())
	a.fillReplay()
	return true
}

// emptyReplay waits until retention has deleted all messages, and returns the new log start.
func (a *application) emptyReplay() (start int64) {
	a.shortenRetention(a.replayTopic())
	a.await("stuck retention", func() error {
		p := must(a.admin.DescribeTopic(a.ctx, a.replayTopic())).Partitions[0]
		start = p.LogStartOffset
		return process.Want(p.Err == nil && start == p.HighWatermark, "the replay topic still has messages: %+v", p)
	})
	return start
}

// observeReplay finds the group's position, and then lets retention overtake it. Only a marked group follows.
func (a *application) observeReplay(found observed) {
	topic, group := a.replayTopic(), a.replayGroup()
	if slices.ContainsFunc(must(a.admin.DescribeTopic(a.ctx, topic)).Config, func(c pulsemq.ConfigEntry) bool {
		return c.Key == "retention.ms" && c.Value == "1s" // it was recovered in the middle of expireReplay
	}) {
		for offset := range a.replayLog.end {
			a.facts.get(replayName(offset)).fragile = true
		}
	}
	position, exists := a.fetchOffsets(group, topic)[0]
	for _, r := range a.read(topic) {
		if name := replayName(string(r.Value)); r.Offset < position {
			found.add(name, consumed)
		} else {
			found.add(name, unread)
		}
	}
	if !exists {
		return
	}
	must(a.producer.Send(a.ctx, &pulsemq.Message{Topic: topic, Value: []byte("after the group's offset")}))
	start := a.emptyReplay()
	switch later := a.fetchOffsets(group, topic, 0)[0]; later {
	case start:
		found.add(resetName, marked)
	case position:
		found.add(resetName, unmarked)
	default:
		fail("wrong reset", "group %s has moved from offset %d to %d, but the log starts at %d", group, position, later, start)
	}
}

// copyReset is for the routes that copy a group's offset. A copy is an ordinary commit, and never a reset.
func (a *application) copyReset() {
	f := a.facts.get(resetName)
	for _, values := range []*[]string{&f.now, &f.allowed} {
		if i := slices.Index(*values, marked); i >= 0 {
			*values = union(slices.Delete(*values, i, i+1), []string{unmarked})
		}
	}
}

// missRewind lets a mirror keep a higher offset, as it does if it wasn't running during the reset.
func (a *application) missRewind() {
	if log := &a.replayLog; log.rewound {
		a.facts.get(replayName(log.start)).allow(consumed)
	}
}
