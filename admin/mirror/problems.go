package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// A running mirror stores what it finds with the destination's topics, where pulsectl mirror status
// and the broker's alert see it. A problem is removed when it is gone. A divergence stays until an
// operator removes it, because the evidence for it may disappear.

const (
	// quietRounds is how many rounds a problem must last before it is stored, unless it stops a partition.
	quietRounds = 10
	// stoppedPrefix begins the stored problem of a topic in StateStopped.
	stoppedPrefix = "stopped: "
	// storedBytesMax limits a stored problem or divergence.
	storedBytesMax = 1000
)

// storable returns a text in the form that a topic setting can have.
func storable(text string) string {
	text = strings.ToValidUTF8(text[:min(len(text), storedBytesMax)], "")
	return strings.Map(func(c rune) rune {
		if unicode.IsControl(c) {
			return ' '
		}
		return c
	}, text)
}

// noteDivergence records that a partition may differ from its source. If it fails, the caller must
// not destroy the evidence. stops is set if the divergence stops the partition.
func (m *Mirror) noteDivergence(ctx context.Context, p *partition, text string, stops bool) error {
	text = storable(fmt.Sprintf("partition %d: %s", p.key.number, text))
	values := map[string]string{}
	if stops && m.mode == modeRun {
		values[keyProblem] = storable(stoppedPrefix + text)
	}
	m.mu.Lock()
	earlier := p.topic.divergence()
	m.mu.Unlock()
	if strings.Contains(earlier, text) {
		text = earlier
	} else if earlier != "" { // removing the setting accepts all of them
		text = storable(text + "; " + earlier)
	}
	values[keyDivergence] = text
	err := m.storeFinding(ctx, p.topic, values)
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		p.topic.stored.divergence = text
		return nil
	}
	if errors.Is(err, errNoLongerMirror) {
		return err
	}
	p.topic.unstored = text
	return fmt.Errorf("cannot store a divergence at the destination: %w", err)
}

// storeFinding is like store. It fails if the values describe a copy, but the topic has been promoted since its last
// check. A promoted topic differs from its former source by design.
func (m *Mirror) storeFinding(ctx context.Context, t *topic, values map[string]string) error {
	if values[keyDivergence] != "" || values[keyProblem] != "" && m.isMirroring(t) {
		if _, err := m.confirmMirror(ctx, t); err != nil {
			return err
		}
	}
	return m.store(ctx, t.name, values)
}

// divergence returns why the topic may differ from its source, or "". The caller holds Mirror.mu.
func (t *topic) divergence() string { return cmp.Or(t.unstored, t.stored.divergence) }

// storeFindings brings the stored state of all topics up to date. Unless all is set, it doesn't
// replace a stored problem with another one, because the text of an error can change with each attempt.
func (m *Mirror) storeFindings(ctx context.Context, all bool) {
	type change struct {
		topic  *topic
		values map[string]string
	}
	var changes []change
	topics := m.sortedTopics()
	m.mu.Lock()
	general := m.generalProblem(topics)
	for _, t := range topics {
		if !t.exists() {
			continue
		}
		values, also := map[string]string{}, ""
		if t.state == StateMirroring {
			also, general = general, ""
		}
		if problem, changed := t.problemToStore(also, all); changed {
			values[keyProblem] = problem
		}
		if t.unstored != "" {
			values[keyDivergence] = t.unstored
		}
		if at, due := t.caughtUpToStore(checkRounds * m.options.Interval); due {
			values[keyCaughtUp] = timeText(at)
		}
		if len(values) > 0 {
			changes = append(changes, change{t, values})
		}
	}
	m.mu.Unlock()
	// A failure ends the attempt, because each request could take the whole timeout.
	storing, cancel := context.WithCancel(ctx)
	defer cancel()
	err := inParallel(parallelMax, changes, func(c change) error {
		err := m.storeFinding(storing, c.topic, c.values)
		if errors.Is(err, errNoLongerMirror) { // the next round checks the topic
			return nil
		}
		if err == nil || errors.Is(err, pulsemq.ErrUnknownTopic) {
			m.markStored(c.topic, c.values)
			return nil
		}
		if !lasting(err) {
			defer cancel()
		}
		return err
	})
	if err != nil && ctx.Err() == nil {
		m.warn("cannot store the mirror's problems at the destination; retrying", err)
	}
}

// markStored records that the destination has the given values.
func (m *Mirror) markStored(t *topic, values map[string]string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if problem, has := values[keyProblem]; has {
		t.stored.problem = problem
	}
	if text, has := values[keyDivergence]; has && text == t.unstored {
		t.stored.divergence, t.unstored = text, ""
	}
	if text, has := values[keyCaughtUp]; has {
		t.stored.caughtUp = parseTime(text)
	}
}

// exists reports whether the destination has the topic as a mirror or a former one.
func (t *topic) exists() bool { return t.id != pulsemq.TopicID{} && t.state != StateSkipped }

// generalProblem returns a problem that has no mirror topic to be stored with, or "". The caller
// holds m.mu.
func (m *Mirror) generalProblem(topics []*topic) string {
	for _, t := range topics {
		if !t.exists() && t.problem != nil {
			return fmt.Sprintf("topic %s is not mirrored: %s", core.Quote(t.name), errorText(t.problem))
		}
	}
	return errorText(cmp.Or(m.hidden.err(), m.roundErr, m.offsetsErr, m.usersErr, m.routesErr))
}

// problemToStore is called once per round. It returns the topic's problem, or else the one in also,
// and whether the stored one must change. The caller holds Mirror.mu.
func (t *topic) problemToStore(also string, replace bool) (problem string, changed bool) {
	s := t.status()
	stopped := s.State == StateStopped
	if problem = cmp.Or(s.Problem, also); stopped {
		problem = stoppedPrefix + problem
	}
	problem = storable(problem)
	if t.problemRounds++; problem == "" {
		t.problemRounds = 0
	}
	switch old := t.stored.problem; {
	case problem == old:
		return problem, false
	case problem == "":
		return "", t.verified()
	default:
		return problem, stopped && !strings.HasPrefix(old, stoppedPrefix) ||
			t.problemRounds >= quietRounds && (old == "" || replace)
	}
}

// verified reports whether this process would have found a problem that an earlier one has stored.
func (t *topic) verified() bool {
	if t.state == StatePromoted {
		return t.lateWritesChecked
	}
	return !slices.ContainsFunc(t.partitions, func(p *partition) bool { return !p.fetched || p.tail != nil })
}
