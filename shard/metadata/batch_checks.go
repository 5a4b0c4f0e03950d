package metadata

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// batchChecksMax is how many checks of one batch run at a time. Their counts use at most half of the shard's RPCs.
	batchChecksMax = 8

	// countAttemptTimeMin is the time for a count's first attempt while other counts wait. It doubles with each attempt.
	countAttemptTimeMin = 500 * time.Millisecond
)

// batchChecks counts the harm of a batch's items and checks their filters. It then has the batch decided.
//
// While counts are waiting, a slow one gives up its place and starts over later. An unavailable partition therefore
// doesn't keep the other topics from being counted.
type batchChecks struct {
	batch         *batch
	preview       bool // nothing will be changed
	countDeadline int64
	deadline      int64 // of the request

	counts    []waitingCount
	filters   []mail.BatchItem
	running   int
	advancing bool         // advance is on the stack, because a check can end immediately
	failure   *proto.Error // the request fails with it once the running checks have ended
}

// waitingCount is a risky item whose harm is still unknown.
type waitingCount struct {
	index       int
	change      riskyChange
	attemptTime time.Duration
	verdict     string // the item's problem if no further attempt succeeds
}

func (b *batch) newChecks() *batchChecks {
	s, body := b.service, b.body
	c := &batchChecks{batch: b, preview: body.ValidateOnly || len(body.Problems) > 0,
		countDeadline: s.countDeadline(body.TimeoutMs), deadline: s.shard.Now + int64(s.requestTimeout(body.TimeoutMs))}
	outOfTime := describeUncounted("the request's timeout is too short")
	for _, item := range body.Items {
		if risky := s.unconfirmedRisks(item.Request); risky.hasRisks() {
			c.counts = append(c.counts, waitingCount{item.Index, risky, countAttemptTimeMin, outOfTime})
		}
		if alter, isGroup := item.Request.(*proto.AlterQueueRequest); isGroup && !body.CountOnly && s.filterToCheck(alter) != "" {
			c.filters = append(c.filters, item)
		}
	}
	return c
}

// unconfirmedRisks returns the risks of a request that doesn't allow data loss. An invalid request has none.
func (s *Service) unconfirmedRisks(request proto.Message) (risky riskyChange) {
	switch r := request.(type) {
	case *proto.AlterTopicRequest:
		if !r.AllowDataLoss {
			risky, _ = s.riskyTopicChange(r) // planning the change reports the error
		}
	case *proto.AlterQueueRequest:
		if !r.AllowDataLoss {
			risky = s.riskyGroupChange(r)
		}
	}
	return risky
}

// advance starts as many checks as possible. If none is running then, it decides or rejects the request.
func (c *batchChecks) advance() {
	if c.advancing {
		return
	}
	c.advancing = true
	for c.failure == nil && c.running < batchChecksMax && c.startNext() {
	}
	c.advancing = false
	switch {
	case c.running > 0:
		return
	case c.failure != nil:
	case len(c.counts)+len(c.filters) > 0: // other requests have used up the service's limits
		c.failure = errOverloaded
	default:
		c.failure = c.batch.decide()
	}
	if c.failure != nil {
		c.batch.service.shard.Reject(&c.batch.request, c.failure)
	}
}

// startNext takes the next check off its queue, and reports whether that was possible.
func (c *batchChecks) startNext() bool {
	s := c.batch.service
	switch {
	case len(c.counts) > 0 && s.shard.Now >= c.countDeadline:
		for _, w := range c.counts {
			c.addHarm(w.index, w.verdict)
		}
		c.counts = nil
	case len(c.counts) > 0 && s.canCount(c.preview) && s.shard.CanSendRPC():
		c.startCount()
	case len(c.filters) > 0 && s.shard.Now >= c.deadline:
		c.failure = proto.CodeTimedOut.Errorf("the new filters could not be checked in time: change fewer at once, or raise the timeout")
	case len(c.filters) > 0 && s.canCheckFilter():
		c.startFilterCheck()
	default:
		return false
	}
	return true
}

func (c *batchChecks) startCount() {
	s, w := c.batch.service, c.counts[0]
	c.counts = c.counts[1:]
	c.running++
	count := &harmCount{service: s, change: w.change, preview: c.preview, deadline: c.countDeadline}
	attemptEnd := s.shard.Now + int64(w.attemptTime)
	if c.running+len(c.counts) > batchChecksMax {
		count.deadline = min(count.deadline, attemptEnd)
	}
	count.done = func(harm string, err *proto.Error) {
		if !count.timedOut || count.deadline >= attemptEnd { // a shorter attempt doesn't show that a partition is unavailable
			w.verdict = harm
		}
		if count.timedOut && count.deadline < c.countDeadline {
			w.attemptTime *= 2
			c.counts = append(c.counts, w)
		} else {
			c.addHarm(w.index, w.verdict)
		}
		c.checkEnded(err)
	}
	count.start()
}

func (c *batchChecks) addHarm(index int, harm string) {
	if harm != "" {
		c.batch.addProblem(index, proto.CodeUnconfirmedDataLoss.Errorf("%s", harm))
	}
}

func (c *batchChecks) startFilterCheck() {
	s, item := c.batch.service, c.filters[0]
	c.filters = c.filters[1:]
	alter := item.Request.(*proto.AlterQueueRequest)
	filter := s.filterToCheck(alter)
	if filter == "" { // another request has changed the group meanwhile
		return
	}
	c.running++
	s.checkFilter(&c.batch.request, alter.Group, filter, func(err *proto.Error) {
		if err != nil && err.Code == proto.CodeInvalidConfig {
			c.batch.addProblem(item.Index, err)
			err = nil
		}
		c.checkEnded(err)
	})
}

func (c *batchChecks) checkEnded(err *proto.Error) {
	c.running--
	if c.failure == nil {
		c.failure = err
	}
	c.advance()
}
