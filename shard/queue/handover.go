package queue

import (
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/handover"
	"github.com/pulsemq/pulsemq/shard/queue/limit"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// Leases, backoffs and rate limits exist only in a leader's memory. Every new leader therefore starts with
// cautious waits: failoverGrace, limit.WarmUp and each key's first token. After a planned move, the old leader
// sends its state, which replaces those waits. If the state is lost or late, the move costs what a failover does.

// handoverTimeout is how long a former leader tries to reach its successor.
const handoverTimeout = 5 * time.Second

// handoverSender sends one partition's state, a message at a time. That state is smaller than the serving copy,
// which is freed at the same moment.
type handoverSender struct {
	shard     *Shard
	partition core.PartitionID
	bodies    [][]byte
	deadline  int64 // monotonic
	rpc       port.RPC
	timer     port.Timer
}

// HandOver sends the next leader the state of a drained partition that is about to stop serving. queues is
// nil if it has no queue groups. If stopping is set, this node is about to exit.
func (m *Shard) HandOver(p *port.Partition, queues *Partition, epoch core.LeaderEpoch, stopping bool) {
	if m.Stopping {
		return
	}
	var sections []handover.Section
	if queues != nil {
		for _, q := range queues.list {
			sections = append(sections, q.handOver(stopping)...)
		}
	} else if p.Topic.Name == core.GroupsTopic {
		sections = m.handOverLimiters(p)
	}
	s := &handoverSender{shard: m, partition: p.ID, bodies: handover.Encode(epoch, sections),
		deadline: m.Now + int64(handoverTimeout)}
	s.send()
}

// handOver returns a section for each of the group's windows, or none if the next leader needs none.
func (q *queueGroup) handOver(stopping bool) (sections []handover.Section) {
	now, needed := q.shard().Now, q.settings.Coordinated() || q.settings.KeyRateMax != core.RateUnlimited
	shares := map[uint32]bool{}
	for _, s := range slices.Concat(q.workers.consumers, q.workers.departed) {
		shares[s.holder] = s.share
	}
	for _, v := range q.levels {
		s := handover.Section{Group: q.name, Level: v.number, Identity: v.window.Identity(), Last: true,
			Jobs: v.window.MovedJobs(now, shares)}
		s.Keys, s.OtherKeyWait = v.window.KeyWaits(now)
		for i := range s.Jobs {
			// The next leader can't tell whether a worker is still there, so the worker must claim its leases. A
			// share consumer can't do that, and keeps them for as long as this node can forward its outcomes.
			switch j := &s.Jobs[i]; {
			case j.State == window.MovedLeased:
				j.Wait = min(j.Wait, int64(failoverGrace))
			case j.State == window.MovedShared && stopping:
				j.Wait = min(j.Wait, int64(q.shard().Options.ForwardTime+failoverGrace))
			}
		}
		sections, needed = append(sections, s), needed || len(s.Jobs) > 0
	}
	if !needed {
		return nil
	}
	return sections
}

func (m *Shard) handOverLimiters(coordinator *port.Partition) (sections []handover.Section) {
	for _, group := range slices.Sorted(maps.Keys(m.limiters)) {
		if l := m.limiters[group]; l.coordinator == coordinator {
			s := handover.Section{Group: group, Last: true}
			s.Shares, s.Limiter = l.HandOver(m.Now)
			sections = append(sections, s)
			m.Wheel.Disarm(&l.timer)
			delete(m.limiters, group)
		}
	}
	return sections
}

func (s *handoverSender) send() {
	switch m := s.shard; {
	case len(s.bodies) == 0 || m.Now >= s.deadline || m.Stopping:
		m.Wheel.Disarm(&s.timer)
	case m.CanSendRPC():
		m.Wheel.Arm(&s.timer, s, s.deadline)
		m.SendRPC(&s.rpc, s, &mail.Message{Kind: mail.MessageHandover, Partition: s.partition, Body: s.bodies[0]})
	default:
		m.Wheel.Arm(&s.timer, s, m.Now+int64(stallDuration))
	}
}

// OnResponse sends the next message. After an error it sends no more, because the last one tells the receiver
// that its state is complete.
func (s *handoverSender) OnResponse(response *mail.Message) {
	if s.bodies = s.bodies[1:]; response.Code != proto.CodeNone {
		s.bodies = nil
	}
	s.send()
}

// Expire gives up at the deadline, and otherwise looks for room for the RPC again.
func (s *handoverSender) Expire() {
	s.rpc.Cancel()
	s.send()
}

// Adopt handles mail.MessageHandover for a partition that this shard serves. queues is nil if the partition
// has no queue groups.
func (m *Shard) Adopt(p *port.Partition, queues *Partition, r *mail.Message) {
	epoch, sections, ok := handover.Parse(r.Body)
	var response mail.Message
	switch {
	case !ok:
		response.Code = proto.CodeInvalidRequest
	case epoch >= p.LeaderEpoch(): // this leader has been replaced, and doesn't know it yet
		response.Code = proto.CodeNotLeader
	case p.Handover.Advance(epoch, r.RequestID):
		if m.RefreshSettings(); queues != nil {
			queues.refreshSettings()
		}
		exact := epoch+1 == p.LeaderEpoch() // no other leader has served in between
		for i := range sections {
			if s := &sections[i]; p.Topic.Name == core.GroupsTopic {
				m.adoptLimiter(p, s, exact)
			} else if queues != nil && queues.byName[s.Group] != nil {
				queues.byName[s.Group].adopt(s, exact)
			}
		}
	}
	m.RespondToRPC(r.From, r.RequestID, response)
}

// adopt applies a section. Unless it is exact, it can only tighten the limits.
func (q *queueGroup) adopt(s *handover.Section, exact bool) {
	if int(s.Level) >= len(q.levels) || q.levels[s.Level].window.Identity() != s.Identity {
		return
	}
	v, now := q.levels[s.Level], q.shard().Now
	for _, jobs := range s.Jobs {
		v.window.AdoptJobs(jobs, now, q.attemptsMax())
		v.shortenBackoffs(jobs.Base, jobs.Next)
		q.takeover.unknownLeases = q.takeover.unknownLeases || jobs.State == window.MovedUnknown
	}
	v.window.AdoptKeys(s.Keys, exact, now)
	if s.Last && exact {
		v.window.ReleaseKeys(s.OtherKeyWait, now)
		// With relaxed attempts, the log doesn't show the leased jobs, so this leader can't count them.
		q.takeover.complete = int(s.Level) == len(q.levels)-1 && !q.takeover.unknownLeases &&
			q.config().Attempts != core.QueueAttemptsRelaxed
		q.takeover.claimsUntil = now + int64(limit.HandoverTime)
		if q.permits != nil {
			q.permits.due = true
		}
	}
	q.arm()
	q.enqueue()
}

func (m *Shard) adoptLimiter(coordinator *port.Partition, s *handover.Section, exact bool) {
	l := m.limiterFor(coordinator, s.Group)
	if l == nil {
		return
	}
	if exact {
		l.AdoptShares(m.Now, s.Shares)
	}
	if s.Last {
		l.Adopt(m.Now, s.Limiter, exact)
	}
	l.Expire()
}

// returnJobs makes marked jobs available again without counting their latest attempt.
func (v *level) returnJobs(ranges []window.Range) {
	for _, r := range ranges {
		for from := r.Base; from < r.Next; {
			end, attempts := v.window.AttemptRun(from, r.Next)
			v.add(window.Op{Kind: window.Retry, Base: from, Next: end, Attempts: attempts - 1})
			from = end
		}
	}
}
