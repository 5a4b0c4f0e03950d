package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// These steps follow "Fail over" and "Fail back" in docs/operations/mirroring.md.

// These say what happens to the active site.
const (
	crashed   = "crashed"    // it returns with its data
	disksLost = "disks-lost" // it returns empty
	rebuilt   = "rebuilt"    // it returns empty before the promotion, and a deployment creates its topics again
)

func (w *world) failOver(keepOldMirror bool, fate string) {
	w.ensureFollowing()
	w.stopCaches()
	w.awaitWaitingConsumers()
	lost, uncopied := w.active, stranded
	w.crash(lost)
	if fate != crashed {
		lost.eraseDisks()
		uncopied = writtenOff
	}
	w.ledger.allowRepeats()
	w.forgetOffsets()
	if fate == rebuilt {
		w.rebuildTooEarly(lost)
	}
	w.active, w.standby = w.standby, lost
	w.active.serving.Store(true)
	w.force("forced promotion")
	w.ledger.failOver(w.active, uncopied)
	w.retireMirrors(keepOldMirror)
	w.moveGroups()
}

// awaitWaitingConsumers waits until the standby has heard from its consumers that start at the latest message. Until its
// first request arrives, a consumer is the same to a broker as one that starts after the promotion, and may skip messages.
func (w *world) awaitWaitingConsumers() {
	for _, g := range w.groups {
		switch {
		case !g.latest || g.consumers[w.standby] == nil:
		case g.kind == workerKind || g.kind == shareKind:
			w.awaitPosition(g, w.standby)
		default:
			w.await("unknown waiting group", func() error {
				_, err := w.standby.client.Admin().DescribeGroup(w.ctx, g.name)
				if errors.Is(err, pulsemq.ErrUnknownGroup) {
					return process.Want(false, "group %s is waiting at site %s, which doesn't list it", g.name, w.standby.name)
				}
				return err
			})
		}
	}
}

// rebuildTooEarly starts a site empty while the standby has the only copy of every message, and follows the advice of
// mirror status. The site then fails again.
func (w *world) rebuildTooEarly(s *site) {
	s.start()
	w.reviewStatus(w.standby, w.standby.status(s))
	s.createTopics()
	var advice strings.Builder
	for _, t := range w.standby.status(s) {
		fmt.Fprintf(&advice, "%s: %s\n", t.Topic, t.Problem)
	}
	w.followAdvice(w.standby, advice.String())
	w.crash(s)
	s.eraseDisks()
	w.killMirrorsInto(w.standby)
	for _, m := range w.mirrors {
		for _, line := range m.newLogLines() {
			w.followAdvice(m.destination, line)
		}
	}
}

// forgetOffsets records that any offset may not have been copied. A group that starts at the latest message is then
// owed only the messages after the promotion.
func (w *world) forgetOffsets() {
	clear(w.bookmarks)
	for _, g := range w.groups {
		for _, p := range partitionsOf(g.topic) {
			if g.latest {
				g.owedFrom[p], g.hasOffset[p] = w.ledger.next(), false
			}
		}
	}
}

// bringBack makes a site that has failed the standby, if there is one.
func (w *world) bringBack() {
	s := w.standby
	if s.isUp() {
		return
	}
	s.start()
	if !s.empty {
		w.awaitOldMirrors()
		s.expireSessions()
		w.demote(s)
		w.rescue(s)
	}
	s.empty = false
	for _, g := range w.groups {
		w.startWaiting(g, s)
	}
	w.discardUncopiedScheduled()
	w.ensureMirror()
}

// expireSessions removes the consumers that crashed with a site. The demotion would otherwise wait 45 seconds for them.
func (s *site) expireSessions() {
	admin := s.client.Admin()
	for g, err := range admin.ListGroups(s.world.ctx) {
		if check(err); g.Members > 0 && g.Kind == pulsemq.GroupStream {
			check(admin.ForceGroupOffsets(s.world.ctx, g.Group, nil))
		}
	}
}

var uncopiedRange = regexp.MustCompile(`partition (\d+) \(offsets (\d+) to (\d+)\)`)

// rescue sends the messages again that mirror status lists, and discards their topics. It uses nothing that the ledger
// knows, and then checks that the active site has every message.
func (w *world) rescue(s *site) {
	all := w.active.status(s)
	w.reviewStatus(w.active, all)
	for _, t := range all {
		ranges := uncopiedRange.FindAllStringSubmatch(t.Problem, -1)
		if ranges == nil {
			if t.Problem != "" {
				fail("mirror problem", "after a failover, mirror status at site %s shows %+v", w.active.name, t)
			}
			continue
		}
		for _, r := range s.read(t.Topic) {
			for _, listed := range ranges {
				if int(r.Partition) == number(listed[1]) && int(r.Offset) >= number(listed[2]) && int(r.Offset) <= number(listed[3]) {
					w.sendAgain(w.ledger.lookUp(r.Value))
				}
			}
		}
		w.endReport(s, t.Topic)
		s.order("discarding", "mirror demote --discard --execute --topic "+t.Topic+exceptCaches)
	}
	w.ledger.count("unlisted message", w.active)
}

// endReport follows the advice to end the report of a topic's uncopied messages. The site that has those messages must
// still refuse to continue the topic.
func (w *world) endReport(s *site, topic string) {
	w.active.order("ending a report", "topic alter "+topic+" --unset mirror.promoted.offsets")
	for _, t := range s.status(w.active) {
		if t.Topic == topic && !advisesDeleting(t.Problem) {
			fail("continued a diverged topic", "mirror status at site %s shows %+v", s.name, t)
		}
	}
}

func (w *world) sendAgain(m *message) {
	if m.state != stranded {
		fail("listed a copied message", "mirror status says to send %v again, but site %s has it", m, w.active.name)
	}
	m.state = writtenOff
	w.send(m.partition, 1)
}
