package metadata

import (
	"cmp"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A change of a topic or a queue group that would lose or reorder messages is refused unless the request allows
// that (ADR 28). harm_risks.go finds the risks, harm_count.go asks the partitions, and shard/harm.go counts.

// riskyChange is a requested change with its risks.
type riskyChange struct {
	query     mail.HarmQuery
	delayed   mail.Risks  // the risks for delayed messages
	topic     *core.Topic // nil for a change of a group
	timeoutMs uint32
}

func (s *Service) riskyTopicChange(body *proto.AlterTopicRequest) (riskyChange, *proto.Error) {
	topic, after, err := s.state.TopicConfigAfter(body)
	if err != nil {
		return riskyChange{}, err
	}
	query := mail.HarmQuery{ChangeRisks: topicRisks(topic, &after, body.Partitions)}
	return riskyChange{query, delayedRisks(query.Risks), topic, body.TimeoutMs}, nil
}

func (s *Service) riskyGroupChange(body *proto.AlterQueueRequest) riskyChange {
	before, after := s.state.QueueConfigAfter(body)
	query := mail.HarmQuery{ChangeRisks: groupRisks(&before, &after), Group: body.Group}
	delayed := delayedRisks(query.Risks)
	if after.Filter == "" { // the group skips nothing
		delayed &^= mail.RiskFilter
	}
	return riskyChange{query, delayed, nil, body.TimeoutMs}
}

func (c *riskyChange) hasRisks() bool { return c.query.Risks != 0 }

// needsCount reports whether the change has risks that were not counted yet. The metadata can change during a count,
// so an earlier count applies only to the same risks in the same partitions.
func (c *riskyChange) needsCount(counted *riskyChange) bool {
	if !c.hasRisks() {
		return false
	}
	if counted == nil || counted.query != c.query || counted.delayed != c.delayed {
		return true
	}
	return !covers(counted.topic, c.topic)
}

// covers reports whether a count in one topic has included all partitions of another. Either can be nil.
func covers(counted, t *core.Topic) bool {
	return t == nil || counted != nil && t.ID == counted.ID && len(t.Partitions) == len(counted.Partitions)
}

// refuseIfHarmful counts the harm of a change. It refuses the request if there is any, and otherwise calls proceed.
func (s *Service) refuseIfHarmful(r *mail.Request, c riskyChange, proceed func(*mail.Request) *proto.Error) *proto.Error {
	quota := s.quota
	return s.countHarm(r, c, false, func(r *mail.Request, harm string) *proto.Error {
		if harm != "" {
			return proto.CodeUnconfirmedDataLoss.Errorf("%s", harm)
		}
		s.quota = quota
		return proceed(r)
	})
}

// previewTopicChange responds to an ALTER_TOPIC with count_only.
func (s *Service) previewTopicChange(r *mail.Request, body *proto.AlterTopicRequest) *proto.Error {
	c, err := s.riskyTopicChange(body)
	if err != nil {
		return err
	}
	return s.countHarm(r, c, true, func(r *mail.Request, harm string) *proto.Error {
		s.shard.Reply(r, &proto.AlterTopicResponse{TopicID: c.topic.ID,
			Partitions: max(uint32(len(c.topic.Partitions)), body.Partitions), Counted: true, DataLoss: harm})
		return nil
	})
}

// previewGroupChange responds to an ALTER_QUEUE with count_only.
func (s *Service) previewGroupChange(r *mail.Request, body *proto.AlterQueueRequest) *proto.Error {
	if problem := core.GroupNameProblem(body.Group); problem != "" {
		return proto.CodeInvalidName.Errorf("%s", problem)
	}
	return s.countHarm(r, s.riskyGroupChange(body), true, func(r *mail.Request, harm string) *proto.Error {
		s.shard.Reply(r, &proto.AlterQueueResponse{Counted: true, DataLoss: harm})
		return nil
	})
}

// countHarm calls respond with a sentence that describes the harm, or with "". If respond returns an error, the
// request fails with it.
func (s *Service) countHarm(r *mail.Request, c riskyChange, preview bool,
	respond func(r *mail.Request, harm string) *proto.Error) *proto.Error {
	request := *r
	if !c.hasRisks() {
		return respond(&request, "")
	}
	if !s.canCount(preview) {
		return errOverloaded
	}
	count := &harmCount{service: s, change: c, preview: preview, deadline: s.countDeadline(c.timeoutMs)}
	count.done = func(harm string, err *proto.Error) {
		if err == nil {
			err = respond(&request, harm)
		}
		if err != nil {
			s.shard.Reject(&request, err)
		}
	}
	count.start()
	return nil
}

func (s *Service) requestTimeout(timeoutMs uint32) time.Duration {
	return cmp.Or(time.Duration(timeoutMs)*time.Millisecond, s.shard.Options.RequestTimeout)
}

// countDeadline gives counting half of a request's time, so that the client sees the refusal and not a timeout.
func (s *Service) countDeadline(timeoutMs uint32) int64 {
	return s.shard.Now + int64(min(s.requestTimeout(timeoutMs)/2, harmCountTimeMax))
}

func (s *Service) canCount(preview bool) bool { return s.runningCounts(preview) < changesMax }

// runningCounts returns the number of counts for previews, or for changes. Each kind has its own limit, because a
// preview needs only the see permission.
func (s *Service) runningCounts(preview bool) (n int) {
	for _, c := range s.harmCounts {
		if c.preview == preview {
			n++
		}
	}
	return n
}
