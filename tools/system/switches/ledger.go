package main

import (
	"fmt"
	"slices"
	"strconv"
	"sync"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// A message's value is its index in the ledger.
type message struct {
	partition
	id     int
	offset int64
	state  messageState
	// mayRepeat is set for a message from before a failover, because its acks and commits may not have been copied.
	mayRepeat bool
}

type messageState int

const (
	available  messageState = iota // the active site has it
	stranded                       // only a site that has failed has it
	writtenOff                     // it was sent again as a new message, or was lost with a site's disks
)

func (m *message) String() string {
	return fmt.Sprintf("message %d (%s/%d, offset %d)", m.id, m.topic, m.number, m.offset)
}

// The ledger records every message, and who has handled it. Consumers call only handle and report.
type ledger struct {
	mu       sync.Mutex
	messages []*message
	failure  *failure // the first one that a consumer has found
}

// An account is a group's part of the ledger. ledger.mu guards it.
type account struct {
	handledAt map[int]string    // the site that last handled each message
	owedFrom  map[partition]int // the first message that the group must get
	first     int               // the first message that the group may get
}

// next returns the ID of the next message.
func (l *ledger) next() int { return len(l.messages) }

func (l *ledger) send(s *site, p partition) *message {
	l.mu.Lock()
	m := &message{partition: p, id: l.next(), offset: -1}
	l.messages = append(l.messages, m)
	l.mu.Unlock()
	result, err := s.producer.Send(s.world.ctx,
		&pulsemq.Message{Topic: p.topic, Partition: pulsemq.PartitionNumber(p.number), Value: fmt.Append(nil, m.id)})
	if err != nil {
		fail("send failed", "at site %s: %v", s.name, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	m.offset = result.Offset
	return m
}

// lookUp returns the message with a value.
func (l *ledger) lookUp(value []byte) *message { return l.messages[must(strconv.Atoi(string(value)))] }

// handle records that a group has got a message, and checks that it should have.
func (l *ledger) handle(g *group, s *site, value []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.lookUp(value)
	var f *failure
	switch earlier, repeated := g.handledAt[m.id]; {
	case !s.serving.Load() && g.home == nil:
		f = newFailure("ran at the standby", "group %s got %v at site %s, which is not active", g.name, m, s.name)
	case repeated && !m.mayRepeat:
		f = newFailure("repeated message", "group %s got %v at site %s, and again at site %s", g.name, m, earlier, s.name)
	case m.id < g.first && !m.mayRepeat:
		f = newFailure("old message", "group %s starts at the latest message, but got the earlier %v at site %s", g.name, m, s.name)
	}
	if g.handledAt[m.id] = s.name; l.failure == nil {
		l.failure = f
	}
}

// report records a failure from a consumer's goroutine.
func (l *ledger) report(f *failure) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure == nil {
		l.failure = f
	}
}

// verify fails if a consumer has found a fault.
func (l *ledger) verify() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure != nil {
		panic(l.failure)
	}
}

// owed returns the messages that a group has yet to get.
func (l *ledger) owed(g *group) []*message {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.messages), func(m *message) bool {
		return m.topic != g.topic || m.state != available || m.id < g.owedFrom[m.partition] || g.handledAt[m.id] != ""
	})
}

// copiesAt counts each message's copies at some sites.
func (l *ledger) copiesAt(sites ...*site) map[*message]int {
	copies := map[*message]int{}
	for _, s := range sites {
		for _, topic := range allTopics {
			for _, r := range s.read(topic) {
				copies[l.lookUp(r.Value)]++
			}
		}
	}
	return copies
}

// count checks that a site has one copy of every message that has not been written off.
func (l *ledger) count(kind string, s *site) {
	copies := l.copiesAt(s)
	for _, m := range l.messages {
		if m.state != writtenOff && copies[m] != 1 {
			fail(kind, "site %s has %d copies of %v, want 1", s.name, copies[m], m)
		}
	}
}

// failOver records a forced promotion of a site. The messages that it lacks get the given state.
func (l *ledger) failOver(promoted *site, uncopied messageState) {
	copies := l.copiesAt(promoted)
	for _, m := range l.messages {
		if m.state == available && copies[m] == 0 {
			m.state = uncopied
		}
	}
}

// allowRepeats lets every group get the messages so far again.
func (l *ledger) allowRepeats() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.messages {
		m.mayRepeat = true
	}
}
