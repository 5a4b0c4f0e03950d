package pulsemq

import (
	"context"
	"errors"
	"regexp"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// This file holds a GroupConsumer's background work: joining and heartbeats. Assignment changes are
// in group_assign.go.

// belong keeps the member in its group until Close.
func (g *GroupConsumer) belong() {
	known, absent := g.client.lookAround(g.ctx, g.group, &g.config.memberConfig,
		g.config.start.kind == startLatest && !g.config.startNone)
	g.known = known
	g.mu.Lock()
	g.absent = absent
	g.mu.Unlock()
	err := g.membership.run()
	g.mu.Lock()
	if err != nil {
		g.fail(err)
	}
	id, epoch, joined := g.memberID, g.epoch, g.joined
	g.mu.Unlock()
	if !joined || err == nil && g.ctx.Err() != nil {
		return // Close leaves the group
	}
	if err == nil { // a partition has failed, so the member still owns the others
		ctx, cancel := context.WithTimeout(g.joining, closeRetries)
		_ = g.commit(ctx, nil) // on failure, uncommitted records are processed again
		cancel()
	}
	g.loseAll()
	g.config.quit(g.joining, g.client, g.group, id, epoch)
}

// fail makes the member leave its group, and every poll return err. The caller must hold the lock.
func (g *GroupConsumer) fail(err error) {
	if g.fatal != nil {
		return
	}
	g.fatal = err
	g.membership.fail(err)
	g.settling.fire()
	g.event()
}

// failUnlessDone is like fail, but ignores an error that the end of ctx may have caused. It takes the lock.
func (g *GroupConsumer) failUnlessDone(ctx context.Context, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if ctx.Err() == nil {
		g.fail(err)
	}
}

func (g *GroupConsumer) interrupted(err *membershipError) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.interruption = err
	g.event()
}

// warnOfPattern warns once if no topic matches the pattern. It is called when the member gets an
// empty assignment, which can also mean that other members own all the partitions.
func (g *GroupConsumer) warnOfPattern(ctx context.Context) {
	if g.config.pattern == "" || g.patternSeen {
		return
	}
	g.patternSeen = true
	pattern, err := regexp.Compile("^(?:" + g.config.pattern + ")$")
	if err != nil {
		return // trust the broker
	}
	for t, err := range g.client.staleAdmin().Topics(ctx) {
		if err != nil || pattern.MatchString(t.Name) {
			return
		}
	}
	g.client.config.warn("no topic matches the consumer group's pattern; waiting for one",
		"group", g.group, "pattern", g.config.pattern)
}

// errStuck means that the application has not polled for too long.
var errStuck = errors.New("pulsemq: Poll was not called within GroupMaxPollInterval")

// waitForPoll waits for a stuck application to poll again.
func (g *GroupConsumer) waitForPoll() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := &g.atHand
	// The application may have resumed while the member was leaving.
	stuck := func() bool { return h.stuck && !h.polling || h.hasOverdueCall(&g.config) }
	if !h.moved.waitWhile(g.ctx, &g.mu, stuck) {
		return false
	}
	h.stuck = false
	g.detachHungTurns()
	return true
}

// join waits for a stuck application to poll again, adds the member to its group, and returns its first assignment.
func (g *GroupConsumer) join() (*proto.GroupAssignment, error) {
	if !g.waitForPoll() {
		return nil, g.ctx.Err()
	}
	sent := time.Now()
	id, response, err := g.config.join(g.joining, g.ctx, g.client, g.group, GroupStream)
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	g.memberID, g.epoch, g.applied, g.joined = id, response.MemberEpoch, -1, true
	g.mu.Unlock()
	g.renewSession(sent)
	return &response.Assignment, nil
}

// renewSession records that the coordinator has accepted a request. The session counts from the time of
// sending, because the response may have waited while the process was suspended.
func (g *GroupConsumer) renewSession(sent time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Now().After(g.expires) {
		g.event()
	}
	g.expires = sent.Add(g.config.session)
}

// live sends heartbeats and applies assignments until the membership ends.
func (g *GroupConsumer) live(first *proto.GroupAssignment) error {
	ctx, cancel := context.WithCancel(g.membership.ctx)
	newest := make(chan *proto.GroupAssignment, 1)
	applied := make(chan struct{}, 1)
	var applier sync.WaitGroup
	defer applier.Wait()
	defer cancel()
	applier.Go(func() {
		for {
			select {
			case a := <-newest:
				g.apply(ctx, a, func() bool { return len(newest) > 0 })
				wakeUp(applied)
			case <-ctx.Done():
				return
			}
		}
	})
	newest <- first
	current := first
	heard := time.Now()
	for {
		g.mu.Lock()
		g.detachHungTurns()
		now, stuck := g.applied, g.atHand.isStuck(&g.config)
		g.mu.Unlock()
		if stuck {
			cancel()
			applier.Wait() // it could still take over a partition
			g.leaveStuck()
			return errStuck
		}
		if now != current.Version { // still applying an assignment; the broker would respond at once
			select {
			case <-applied:
			case <-time.After(g.config.session / 4):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		g.mu.Lock()
		request := &proto.HeartbeatRequest{Group: g.group, MemberID: g.memberID, MemberEpoch: g.epoch, Applied: g.applied}
		fenced := g.fenced
		g.mu.Unlock()
		sent := time.Now()
		response, err := g.config.heartbeat(ctx, g.client, request)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			heard = time.Now()
			g.membership.confirmed()
			g.renewSession(sent)
			if a := response.Assignment; a != nil && a.Version != current.Version {
				current = a
				select { // discard the superseded assignment
				case <-newest:
				default:
				}
				newest <- a
			} else if fenced && len(newest) == 0 {
				newest <- current // the partition is still assigned, so nobody else will read it
			}
		case !g.membership.survives(err):
			return err
		case time.Since(heard) > g.config.session:
			return errSessionExpired // others may own all its partitions by now
		default:
			g.membership.backOff(err)
		}
	}
}

// leaveStuck leaves the group because the application has stopped polling.
func (g *GroupConsumer) leaveStuck() {
	why := "the application did not poll or commit"
	if g.isHandling() {
		why = "a handler did not return"
	}
	g.client.config.warn("leaving the consumer group because "+why+" in time",
		"group", g.group, "GroupMaxPollInterval", g.config.maxPoll)
	g.mu.Lock()
	g.atHand.stuck = true
	id, epoch := g.memberID, g.epoch
	g.mu.Unlock()
	// Other members can own the partitions before the response arrives.
	// The callback runs last, because it may end the program.
	lost := g.dropWithoutCallback(g.keys(), -1)
	g.config.quit(g.ctx, g.client, g.group, id, epoch)
	g.runCallback(g.ctx, g.config.lost, lost)
}
