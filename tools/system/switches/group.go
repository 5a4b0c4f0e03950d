package main

import (
	"fmt"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// These say where a new group's consumers start.
const (
	activeFirst  = "active-first"
	standbyFirst = "standby-first"
	activeOnly   = "active-only" // the operator moves them after each promotion
)

// A group is an application that reads one topic, with at most one consumer at each site.
type group struct {
	account
	name, kind, topic string
	latest            bool
	placement         string
	home              *site // set if the group reads at this site whether or not it is active
	stopped           bool
	consumers         map[*site]*consumer
	// hasOffset lists the partitions in which a group that starts at the latest message is known to have an offset.
	// In the others, a consumer that starts at the active site may skip to the end.
	hasOffset map[partition]bool
}

func (w *world) newGroup(kind, topic string) *group {
	w.groupsCreated++
	return &group{name: fmt.Sprint(kind, "-", w.groupsCreated), kind: kind, topic: topic,
		consumers: map[*site]*consumer{}, hasOffset: map[partition]bool{},
		account: account{handledAt: map[int]string{}, owedFrom: map[partition]int{}}}
}

// join starts a new group.
func (w *world) join(kind string, latest bool, topic, placement string) {
	g := w.newGroup(kind, topic)
	if g.latest = latest || kind == shareKind; g.latest { // that is a share group's default
		g.first = w.ledger.next()
	}
	g.placement = placement
	w.groups = append(w.groups, g)
	w.startGroup(g)
}

// withGroup calls do for the newest or the oldest group, if there is one.
func (w *world) withGroup(newest bool, do func(*group)) {
	switch {
	case len(w.groups) == 0:
	case newest:
		do(w.groups[len(w.groups)-1])
	default:
		do(w.groups[0])
	}
}

// startGroup starts a group's missing consumers.
func (w *world) startGroup(g *group) {
	if g.stopped = false; g.placement == standbyFirst {
		w.startWaiting(g, w.standby)
	}
	w.startWorking(g)
	w.startWaiting(g, w.standby)
}

// startWaiting starts a consumer at a site that isn't active, if the group should have one there.
func (w *world) startWaiting(g *group, s *site) {
	if !g.stopped && g.placement != activeOnly && s.isUp() && g.consumers[s] == nil {
		g.startAt(s)
	}
}

// startWorking starts a consumer at the active site, if the group should have one there. For a group that starts at
// the latest message, it waits until the consumer has found the end, because only later messages are owed.
func (w *world) startWorking(g *group) {
	if g.stopped || g.consumers[w.active] != nil {
		return
	}
	g.startAt(w.active)
	for _, p := range partitionsOf(g.topic) {
		if g.latest && !g.hasOffset[p] {
			w.awaitPosition(g, w.active)
			g.owedFrom[p], g.hasOffset[p] = w.ledger.next(), !g.commitsOnlyAfterReading()
		}
	}
}

// commitsOnlyAfterReading reports whether a group has no offset in a partition until it has read a message there.
func (g *group) commitsOnlyAfterReading() bool {
	return g.kind == classicKind || g.kind == consumerProtocolKind
}

func (w *world) awaitPosition(g *group, s *site) {
	w.await("idle group", func() error {
		return process.Want(g.consumers[s].isPositioned(), "group %s has not started at site %s", g.name, s.name)
	})
}

func (w *world) stopGroup(g *group) {
	w.stopWorking(g)
	g.stopAt(w.standby)
	g.stopped = true
}

// stopWorking stops a group's consumer at the active site. A Kafka consumer that starts at the latest message first
// catches up, because it would otherwise skip messages even without a switch.
func (w *world) stopWorking(g *group) {
	if g.latest && g.commitsOnlyAfterReading() && g.consumers[w.active] != nil {
		w.settle(g)
		g.stopAt(w.active)
		for p := range w.active.committed(g.name, g.topic) {
			g.hasOffset[p] = true
		}
	}
	g.stopAt(w.active)
}

// settleAll waits until the running groups have all their messages.
func (w *world) settleAll() {
	for _, g := range w.groups {
		if !g.stopped {
			w.settle(g)
		}
	}
}

// settle waits until a group has all its messages. It fails at once if the group's offset has passed one of them.
func (w *world) settle(g *group) {
	s := w.active
	kind := "skipped message"
	if g.home != nil {
		s, kind = g.home, "moved a running group"
	}
	w.await("missing message", func() error {
		var committed map[partition]int64
		if g.kind != workerKind && g.kind != shareKind {
			committed = s.committed(g.name, g.topic)
		}
		owed := w.ledger.owed(g)
		for _, m := range owed {
			if m.offset < committed[m.partition] {
				fail(kind, "group %s never got %v, but has the offset %d at site %s", g.name, m, committed[m.partition], s.name)
			}
		}
		return process.Want(len(owed) == 0, "group %s has not got %v at site %s", g.name, owed, s.name)
	})
}
