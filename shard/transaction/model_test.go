package transaction

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// This is an exhaustive model of one transaction and of everything that can interfere with it. The
// owner writes a message and stages an offset. Meanwhile, leaders fail over, operators delete data, a
// successor takes the transactional ID, and an intruder writes with the owner's producer ID.
//
// Each step is one committed log entry or one delivered message. The simulator covers what the model
// leaves out: uncommitted entries, sequences, and epochs that span several transactions.

// rule is a part of the protocol that a run of the model can leave out.
type rule string

const (
	ackNeedsJoin         rule = "a write is acknowledged after its join"
	joinNeedsEpoch       rule = "a join needs the current epoch"
	leaderRepeatsJoins   rule = "a new leader repeats the joins"
	ownerIsVerified      rule = "a write is stored after its producer ID is verified"
	retentionWaits       rule = "retention and trims stop at an open run"
	resetWaits           rule = "a reset or deletion of a group waits for its intents"
	deletionAborts       rule = "a commit aborts if one of its topics was deleted"
	forgottenIsFenced    rule = "only its last holder can resume a forgotten ID"
	successorEndsResume  rule = "a successor keeps the last holder from resuming"
	commitIsRemembered   rule = "a commit is remembered after its ID is forgotten"
	timeoutIsKept        rule = "a new coordinator keeps the deadline"
	orphanIsAborted      rule = "a transaction without a connection is aborted"
	formerLeaderResponds rule = "a former coordinator reports its connections"
)

var rules = []rule{ackNeedsJoin, joinNeedsEpoch, leaderRepeatsJoins, ownerIsVerified, retentionWaits,
	resetWaits, deletionAborts, forgottenIsFenced, successorEndsResume, commitIsRemembered, timeoutIsKept,
	orphanIsAborted, formerLeaderResponds}

// The intents, each in a partition of its own.
const (
	message = iota
	offset
	intrusion
	intents
)

// Times are in ticks.
const (
	timeout     = 3
	orphanGrace = 1
)

type outcome uint8

const (
	undecided outcome = iota
	committed
	aborted
)

type intent struct {
	stored, acked bool
	joining       bool // its join is on the way to the coordinator
	named         bool // the join has the writer's transactional ID
	registered    bool
	marker        outcome
	destroyed     bool // by retention, a reset or a deletion
}

func (in *intent) isOpen() bool { return in.stored && in.marker == undecided }

type state struct {
	intents      [intents]intent
	topicDeleted bool // the message's topic

	// The coordinator.
	open       bool
	decision   outcome
	epochEnded bool // the owner's
	forgotten  bool
	resumable  bool  // the owner is recorded as the last holder
	timer      uint8 // how old it believes the transaction to be
	moved      bool  // the owner's connection goes to a former coordinator
	silence    uint8 // time without a sign of that connection

	// Only the checks use these.
	fenced, killed bool
	age, killedFor uint8
	violation      string
}

// model explores the states that are reachable without one rule.
type model struct {
	without rule
	visit   func(step string, next state)
}

func (m *model) has(r rule) bool { return m.without != r }

// step visits the result of a change, if the change is enabled.
func (m *model) step(s state, name string, enabled bool, change func(*state)) {
	if enabled {
		change(&s)
		m.visit(name, s)
	}
}

func (s *state) decide(how outcome) {
	s.open, s.decision, s.epochEnded = false, how, true
	s.timer, s.age, s.silence, s.killedFor = 0, 0, 0, 0
}

func (s *state) endEpoch() {
	if s.epochEnded = true; s.open {
		s.decide(aborted)
	}
}

// progress takes the steps that the brokers take without outside help.
func (m *model) progress(s state) {
	for i, in := range s.intents {
		m.step(s, fmt.Sprint("join ", i), in.joining, func(s *state) { m.join(s, i) })
		m.step(s, fmt.Sprint("marker ", i), in.isOpen() && in.registered && s.decision != undecided,
			func(s *state) { s.intents[i].marker = s.decision })
	}
	m.step(s, "tick", s.open, m.tick)
}

func (m *model) join(s *state, i int) {
	in := &s.intents[i]
	switch in.joining = false; {
	case in.registered:
		in.acked = in.acked || s.open
	case s.forgotten, in.named && i == intrusion, s.epochEnded && m.has(joinNeedsEpoch):
		in.marker = aborted
	case s.decision != undecided:
		s.violation = "an intent has joined a transaction that was already decided"
	default:
		s.open, in.registered, in.acked = true, true, true
	}
}

func (m *model) tick(s *state) {
	s.timer, s.age = s.timer+1, s.age+1
	if s.killed {
		s.killedFor++
	}
	if s.moved && (s.killed || !m.has(formerLeaderResponds)) {
		s.silence++
	}
	switch {
	case s.timer == timeout:
		s.decide(aborted)
	case s.silence > orphanGrace && m.has(orphanIsAborted):
		if s.decide(aborted); !s.killed {
			s.violation = "a connected worker's transaction was aborted before its timeout"
		}
	}
}

func (m *model) clients(s state) {
	for i, in := range s.intents {
		allowed := !s.killed && (i != message || !s.topicDeleted)
		if i == intrusion {
			allowed = !m.has(ownerIsVerified)
		}
		m.step(s, fmt.Sprint("write ", i), allowed && !in.stored, func(s *state) {
			s.intents[i] = intent{stored: true, joining: true, named: true, acked: !m.has(ackNeedsJoin)}
		})
	}
	mayCommit := !s.killed && s.intents[message].acked && s.intents[offset].acked
	m.step(s, "commit", mayCommit && !s.epochEnded, m.commit)
	m.step(s, "commit again", mayCommit && s.forgotten, func(s *state) {
		if s.decision == committed && !m.has(commitIsRemembered) {
			s.violation = "a repeated commit has failed"
		}
	})
	m.step(s, "a successor initializes the ID", !s.fenced, func(s *state) {
		s.endEpoch()
		s.fenced, s.resumable = true, s.resumable && !m.has(successorEndsResume)
	})
	m.step(s, "the owner asks for a new epoch", s.resumable, func(s *state) {
		if s.fenced {
			s.violation = "a fenced producer has got a new epoch"
		}
	})
	m.step(s, "the owner is killed", !s.killed, func(s *state) {
		if s.killed = true; !s.moved {
			s.endEpoch()
		}
	})
}

func (m *model) commit(s *state) {
	if s.topicDeleted && m.has(deletionAborts) {
		s.decide(aborted)
		return
	}
	if s.decide(committed); s.topicDeleted {
		s.violation = "a transaction has committed without one of its topics"
	}
}

func (m *model) interference(s state) {
	unfinished := s.open
	for i, in := range s.intents {
		unfinished = unfinished || in.registered && in.isOpen()
		m.step(s, fmt.Sprint("failover of partition ", i), in.isOpen(), func(s *state) {
			s.intents[i].joining, s.intents[i].named = m.has(leaderRepeatsJoins), false
		})
	}
	m.step(s, "failover of the coordinator", true, func(s *state) {
		if s.moved = true; !m.has(timeoutIsKept) {
			s.timer = 0
		}
	})
	m.step(s, "eviction", !unfinished, func(s *state) {
		s.forgotten, s.epochEnded, s.resumable = true, true, !s.fenced || !m.has(forgottenIsFenced)
	})
	m.step(s, "topic deletion", true, func(s *state) { s.topicDeleted = true })
	for i, waits := range [...]rule{message: retentionWaits, offset: resetWaits} {
		m.step(s, fmt.Sprint("deletion in partition ", i), s.intents[i].isOpen() && !m.has(waits),
			func(s *state) { s.intents[i].destroyed = true })
	}
}

// check returns the guarantee that a state violates, or "". The brokers have no more work in an idle state.
func (s *state) check(idle bool) string {
	for i, in := range s.intents {
		switch {
		case i == intrusion && in.registered:
			return "an intruder has joined the transaction"
		case i != intrusion && s.decision == committed && (in.destroyed || in.marker == aborted):
			return "a committed transaction lacks a part"
		case in.marker == committed && s.decision != committed:
			return "an uncommitted transaction has taken effect"
		case idle && in.isOpen():
			return "an intent stays open forever"
		}
	}
	switch {
	case s.age >= timeout:
		return "a transaction has outlived its timeout"
	case s.killedFor > orphanGrace:
		return "a killed worker blocks consumers"
	}
	return s.violation
}

// explore returns the number of states, and the shortest history that violates a guarantee, if any.
func explore(without rule) (states int, history string) {
	type origin struct {
		from state
		step string
	}
	origins, queue := map[state]origin{{}: {}}, []state{{}}
	for ; len(queue) > 0; queue = queue[1:] {
		s, idle := queue[0], true
		m := model{without: without, visit: func(step string, next state) {
			if _, seen := origins[next]; !seen {
				origins[next], queue = origin{s, step}, append(queue, next)
			}
			idle = false
		}}
		m.progress(s)
		if violation := s.check(idle); violation != "" {
			steps := []string{violation}
			for ; s != (state{}); s = origins[s].from {
				steps = append(steps, origins[s].step)
			}
			slices.Reverse(steps)
			return len(origins), strings.Join(steps, "\n")
		}
		m.clients(s)
		m.interference(s)
	}
	return len(origins), ""
}

func TestEveryStateIsAllOrNothing(t *testing.T) {
	states, history := explore("")
	if t.Logf("%d states", states); history != "" {
		t.Fatal(history)
	}
}

func TestEveryRuleIsNeeded(t *testing.T) {
	for _, r := range rules {
		if _, history := explore(r); history == "" {
			t.Errorf("no guarantee fails without the rule %q", r)
		} else {
			t.Logf("without the rule %q:\n%s", r, history)
		}
	}
}
