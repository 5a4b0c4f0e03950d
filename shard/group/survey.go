package group

import (
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
)

const (
	// surveyRPCsMax limits how many partitions a survey queries at a time.
	surveyRPCsMax = 32

	// surveyRetryDelay is the pause before another pass. A pass visits the whole metadata, so it must be rare
	// during a long outage.
	surveyRetryDelay = 2 * time.Second

	// surveyViewDelay is how often a survey checks for current metadata. Lost groups are unlisted meanwhile.
	surveyViewDelay = 50 * time.Millisecond
)

// survey finds the groups that a coordinator has lost with its history, and the topics that all its groups have used
// (ADR 17).
//
// A pass asks the available partitions that have not responded yet, and then recreates the groups that they have
// listed. Once all partitions have responded, the coordinator logs a groupEntrySurveyed. Until then, a new leader
// starts over.
type survey struct {
	coordinator *Coordinator
	era         int64
	timer       port.Timer
	nextStep    func()
	rpcs        *port.Fanout

	responded map[core.PartitionID]bool
	lost      map[string]*lostGroup // at most core.GroupsPerCoordinatorMax
	recreated int
	warned    bool
	finished  bool // the next flush logs that

	// These fields belong to the current pass.
	unasked    []surveyedPartition
	incomplete bool            // another pass is needed
	deleted    map[string]bool // a response may have been sent before these groups were deleted
}

type surveyedPartition struct {
	*core.TopicPartition
	topic string
}

// lostGroup is a group that only its partitions know.
type lostGroup struct {
	kind   Kind
	topics mail.TopicFilter
}

// era returns the era of the coordinator's last loss of history, or 0.
func (c *Coordinator) era() int64 { return c.epochFloor / epochsPerEra }

// mayLackGroups reports whether partitions may have groups, or topics of groups, that the coordinator doesn't know.
func (c *Coordinator) mayLackGroups() bool { return c.era() > c.surveyedEra }

// startSurvey starts a survey if one is due.
func (c *Coordinator) startSurvey() {
	if !c.mayLackGroups() {
		return
	}
	s := &survey{coordinator: c, era: c.era(), responded: make(map[core.PartitionID]bool), lost: make(map[string]*lostGroup)}
	for _, e := range c.ByName {
		e.surveyedTopics = mail.NoTopics()
	}
	c.survey = s
	s.after(0, s.beginPass)
}

func (s *survey) stop() {
	if s != nil {
		s.coordinator.shard().Wheel.Disarm(&s.timer)
		s.rpcs.Cancel()
	}
}

// noteDeletion keeps the survey from reviving a group. s may be nil.
func (s *survey) noteDeletion(name string) {
	if s != nil && s.deleted != nil {
		s.deleted[name] = true
		delete(s.lost, name)
	}
}

func (s *survey) after(delay time.Duration, step func()) {
	m := s.coordinator.shard()
	s.nextStep = step
	m.Wheel.Arm(&s.timer, s, m.Now+int64(delay))
}

// Expire runs the next step.
func (s *survey) Expire() {
	if !s.coordinator.shard().Stopping {
		s.nextStep()
	}
}

func (s *survey) beginPass() {
	m := s.coordinator.shard()
	view := m.Ports.View()
	if view == nil || !s.coordinator.hasAssignedThisLeader(view) { // the node is starting, or its metadata is behind
		s.after(surveyViewDelay, s.beginPass)
		return
	}
	s.incomplete, s.deleted = false, make(map[string]bool)
	view.TopicsAfter("", func(t *core.Topic) bool {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; !core.TopicReserved(t.Name) && !s.responded[p.ID] {
				s.unasked = append(s.unasked, surveyedPartition{p, t.Name})
			}
		}
		return true
	})
	s.ask()
}

// hasAssignedThisLeader reports whether a view is recent enough to have every topic that a lost group has used.
func (c *Coordinator) hasAssignedThisLeader(view core.View) bool {
	t := view.TopicByName(core.GroupsTopic)
	return t != nil && (c.shard().Options.Cluster == nil || t.Partitions[c.partition.Number].LeaderEpoch >= c.partition.LeaderEpoch())
}

// ask queries the next partitions.
func (s *survey) ask() {
	c, m := s.coordinator, s.coordinator.shard()
	if !m.CanSendRPC() {
		s.after(refreshRetryDelay, s.ask)
		return
	}
	asked := s.takeOnline()
	if len(asked) == 0 {
		s.unasked = nil
		s.recreate(slices.Sorted(maps.Keys(s.lost)))
		return
	}
	s.rpcs = m.NewFanout(func(response *mail.Message) {
		id, groups, ok := progress.ParseGroupList(response.Body)
		if i := slices.IndexFunc(asked, func(p surveyedPartition) bool { return p.ID == id }); ok && i >= 0 && response.Code == proto.CodeNone {
			s.responded[id] = s.addGroups(groups, mail.OnlyTopic(asked[i].topic))
		}
	})
	query := progress.GroupsQuery(c.partition.Number, len(c.partition.Topic.Partitions))
	for _, p := range asked {
		s.rpcs.Send(&mail.Message{Kind: mail.MessageListGroups, Partition: p.ID, Body: query})
	}
	s.rpcs.Await(offsetsTimeout, func(bool) {
		s.incomplete = s.incomplete || slices.ContainsFunc(asked, func(p surveyedPartition) bool { return !s.responded[p.ID] })
		s.ask()
	})
}

// takeOnline returns the next partitions to query. It leaves offline ones to the next pass, because each batch
// with such a partition would wait for the timeout.
func (s *survey) takeOnline() (batch []surveyedPartition) {
	for ; len(s.unasked) > 0 && len(batch) < surveyRPCsMax; s.unasked = s.unasked[1:] {
		if p := s.unasked[0]; s.coordinator.shard().offline(p.TopicPartition) {
			s.incomplete = true
		} else {
			batch = append(batch, p)
		}
	}
	return batch
}

// addGroups records the groups of a partition. It returns false if there is no room for all of them.
func (s *survey) addGroups(groups []progress.ListedGroup, topic mail.TopicFilter) (all bool) {
	all = true
	for _, g := range groups {
		lost := s.lost[g.Name]
		switch e := s.coordinator.ByName[g.Name]; {
		case e != nil:
			if e.useTopics(topic); g.Queue {
				e.decideKind(Queue)
			}
			continue
		case s.deleted[g.Name], g.Epoch/epochsPerEra >= s.era: // the log has lost no group that had such an epoch
			continue
		case lost == nil && len(s.lost) >= core.GroupsPerCoordinatorMax:
			all = false
			continue
		case lost == nil:
			lost = &lostGroup{kind: Stream, topics: mail.NoTopics()}
			s.lost[g.Name] = lost
		}
		if lost.topics = lost.topics.Union(topic); g.Queue { // a queue group may have only an offset in other partitions
			lost.kind = Queue
		}
	}
	return all
}

// recreate creates the lost groups, a few at a time, and then ends the pass.
func (s *survey) recreate(names []string) {
	n := min(len(names), sweepMax)
	for _, name := range names[:n] {
		if lost := s.lost[name]; lost != nil {
			s.recreateGroup(name, lost)
		}
	}
	switch {
	case n < len(names):
		s.after(refreshDelay, func() { s.recreate(names[n:]) })
	case s.incomplete || len(s.lost) > 0:
		s.after(surveyRetryDelay, s.beginPass)
	default:
		s.narrowTopics(slices.Clone(s.coordinator.sorted))
	}
}

func (s *survey) recreateGroup(name string, lost *lostGroup) {
	c := s.coordinator
	e := c.ByName[name] // a client may have created it
	if e == nil {
		var err *proto.Error
		if e, err = c.getOrCreate(name, lost.kind); err != nil {
			if !s.warned {
				s.warned = true
				c.shard().Ports.Log.Warn("a coordinator has no room for a group that it has lost: delete unused groups",
					"group", name, "error", err.Text)
			}
			return
		}
		e.kindGuessed = lost.kind == Stream
		s.recreated++
		c.Changed(e)
	}
	e.useTopics(lost.topics)
	delete(s.lost, name)
}

// decideKind replaces a guessed kind. A queue group has only an offset in a partition until a worker has leased from
// it, so a survey can mistake it for a consumer group.
func (e *groupState) decideKind(kind Kind) {
	if !e.kindGuessed {
		return
	}
	if kind == Queue {
		e.stopIndex()
	}
	e.Kind, e.kindGuessed, e.Dirty = kind, false, true
	e.coordinator.Changed(e)
}

// narrowTopics stores the topics that the groups have used, a few groups at a time, and then finishes the survey.
func (s *survey) narrowTopics(names []string) {
	c, n := s.coordinator, min(len(names), sweepMax)
	for _, name := range names[:n] {
		if e := c.ByName[name]; e != nil {
			e.adoptSurveyedTopics()
		}
	}
	if n < len(names) {
		s.after(refreshDelay, func() { s.narrowTopics(names[n:]) })
		return
	}
	s.finished = true
	c.scheduleFlush()
}
