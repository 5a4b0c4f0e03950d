package pulsemq

import (
	"context"
	"errors"

	"github.com/pulsemq/pulsemq/proto"
)

// membership keeps a member in its group, and decides which errors end it. Only the goroutine that joins and
// sends heartbeats changes its fields.
type membership struct {
	client *Client
	group  string
	member member
	ctx    context.Context // ends when the member is closed or has failed
	end    context.CancelFunc

	hasJoined bool
	failures  int        // since the last successful heartbeat
	reported  proto.Code // the last error that was passed to a poll since then
	wait      waitState
}

// errSessionExpired ends a membership that the coordinator has not confirmed in time.
var errSessionExpired = ErrUnknownMember.Errorf("no heartbeat has succeeded within the session timeout")

// membershipError is a temporary failure to join or to send a heartbeat. The member keeps trying.
type membershipError struct{ error }

func (e *membershipError) Unwrap() error { return e.error }

// loopContinues reports whether a member's iterator may continue after it has yielded err.
func loopContinues(err error) bool {
	_, partition := errors.AsType[*PartitionError](err)
	_, interrupted := errors.AsType[*membershipError](err)
	return partition || interrupted
}

func newMembership(ctx context.Context, c *Client, group string, m member) *membership {
	ctx, end := context.WithCancel(ctx)
	return &membership{client: c, group: group, member: m, ctx: ctx, end: end}
}

// run joins the group, and rejoins it whenever the member is removed. It returns a permanent failure, or nil
// when its context ends.
func (s *membership) run() error {
	for s.ctx.Err() == nil {
		assignment, err := s.member.join()
		if err == nil {
			s.hasJoined = true
			if err = s.member.live(assignment); memberOver(err) {
				s.client.config.warn("pulsemq: the consumer is no longer in its group, and is rejoining", "group", s.group, "error", err)
			}
		}
		switch {
		case s.ctx.Err() != nil:
		case errors.Is(err, errStuck):
			s.member.loseAll()
		case memberOver(err) && s.failures == 0:
			s.failures++ // only the first attempt to rejoin is immediate
			s.member.loseAll()
		case memberOver(err):
			s.member.loseAll()
			if s.wait.cause != nil {
				err = nil // the log already has the reason for the removal
			}
			s.backOff(err)
		case s.survives(err):
			s.backOff(err)
		default:
			return err
		}
	}
	return nil
}

// survives reports whether to retry a failed join or heartbeat. It passes a temporary error that is not
// retriable to the application, once.
func (s *membership) survives(err error) bool {
	if memberMayGoOn(err) || errors.Is(err, context.DeadlineExceeded) || s.client.awaitsCredentials(err) {
		return true
	}
	if !s.hasJoined || !temporary(err) {
		return false
	}
	s.client.waits.failed(&s.wait, s.activity(), err)
	if code, _ := proto.CodeOf(err); code != s.reported {
		s.reported = code
		s.member.interrupted(&membershipError{err})
	}
	return true
}

// backOff waits before the next attempt.
func (s *membership) backOff(err error) {
	s.failures++
	s.client.waits.retrying(&s.wait, s.activity(), err, groupRetry.AtMax(s.failures))
	sleep(s.ctx, groupRetry.After(s.failures))
}

// confirmed records a successful heartbeat.
func (s *membership) confirmed() {
	s.failures, s.reported = 0, proto.CodeNone
	s.client.waits.resumed(&s.wait)
}

// fail ends the membership because of an error. It is safe for concurrent use.
func (s *membership) fail(err error) {
	s.client.config.warn("pulsemq: a consumer has stopped, and is leaving its group", "group", s.group, "error", err)
	s.end()
}

func (s *membership) activity() activity { return activity{verb: "group membership", group: s.group} }
