package load

import (
	"context"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// paceSleepMax limits one sleep, so that a canceled run ends soon.
const paceSleepMax = int64(50 * time.Millisecond)

// timer lets the pacer sleep. Only one goroutine may use it.
type timer interface {
	sleep(time.Duration) error
	close()
}

// pacer signals each sender of a run when its next request is due. It never takes a sender's lock
// or writes to a socket, so a blocked connection does not delay the others.
type pacer struct {
	clock     Clock
	timer     timer
	schedules []Schedule // a copy of each sender's; their requests are due in round-robin order
	signals   []chan<- struct{}
}

// run signals the senders until their schedules end or ctx is done.
func (p *pacer) run(ctx context.Context) error {
	for i := 0; ctx.Err() == nil; {
		s, now := &p.schedules[i], p.clock()
		due, ready := s.Next(now)
		switch {
		case s.Over(now) || s.Over(due):
			return nil
		case !ready:
			if err := p.timer.sleep(time.Duration(min(due-now, paceSleepMax))); err != nil {
				return err
			}
		default:
			select {
			case p.signals[i] <- struct{}{}:
			default: // a signal is pending, and the sender sends everything that is due
			}
			s.Sent()
			i = (i + 1) % len(p.schedules)
		}
	}
	return nil
}

// pump sends the requests that no response triggers, until stop is closed: those that the pacer
// signals, and all requests that get no acknowledgment.
func pump(s *Sender, stop <-chan struct{}) {
	for {
		s.trySend()
		s.mu.Lock()
		now := s.spec.Clock()
		_, ready := s.spec.Schedule.Next(now)
		more := ready && s.spec.Acks == proto.AcksNone && s.err == nil && !s.over(now)
		pause := s.paused - now
		s.mu.Unlock()
		if more {
			time.Sleep(time.Duration(pause))
			continue
		}
		select {
		case <-s.due:
		case <-stop:
			return
		}
	}
}
