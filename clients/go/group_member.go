package pulsemq

import (
	"context"
	"errors"
	"regexp"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// The part of a GroupConsumer that runs in the background: joining and signs of life. Partitions
// that come and go are in group_assign.go.

// belong keeps the member in its group until Close.
func (g *GroupConsumer) belong() {
	known, absent := g.client.lookAround(g.ctx, g.group, &g.config.memberConfig,
		g.config.start.kind == startLatest && !g.config.startNone)
	g.known = known
	g.mu.Lock()
	g.absent = absent
	g.mu.Unlock()
	for failures := 0; g.ctx.Err() == nil; {
		if !g.waitForPoll() {
			return
		}
		assignment, err := g.join()
		if err == nil {
			failures = 0
			err = g.live(assignment)
		}
		switch {
		case g.ctx.Err() != nil:
			return
		case memberOver(err), errors.Is(err, errStuck):
			g.loseAll()
			continue
		case err != nil && !memberMayGoOn(err):
			g.loseAll()
			g.mu.Lock()
			g.fatal = err
			g.settling.fire()
			g.mu.Unlock()
			g.event()
			return
		}
		failures++
		select {
		case <-g.ctx.Done():
		case <-time.After(groupRetry.After(failures)):
		}
	}
}

// warnOfPattern warns once of a pattern that no topic matches. It is asked for a member that was
// given nothing, which may also be because others have all partitions.
func (g *GroupConsumer) warnOfPattern(ctx context.Context) {
	if g.config.pattern == "" || g.patternSeen {
		return
	}
	g.patternSeen = true
	pattern, err := regexp.Compile("^(?:" + g.config.pattern + ")$")
	if err != nil {
		return // the broker's word counts
	}
	for t, err := range g.client.Admin().Topics(ctx) {
		if err != nil || pattern.MatchString(t.Name) {
			return
		}
	}
	g.client.config.warn("no topic matches the consumer group's pattern; waiting for one",
		"group", g.group, "pattern", g.config.pattern)
}

// errStuck says that the application has not polled for too long.
var errStuck = errors.New("pulsemq: Poll was not called within GroupMaxPollInterval")

// waitForPoll waits, after the member was stuck, for the application to come back.
func (g *GroupConsumer) waitForPoll() bool {
	for {
		g.mu.Lock()
		h := &g.atHand
		if !h.stuck || h.polling { // it may have come back while the member was leaving
			h.stuck = false
			g.mu.Unlock()
			return true
		}
		moved := h.moved.wait()
		g.mu.Unlock()
		select {
		case <-moved:
		case <-g.ctx.Done():
			return false
		}
	}
}

// join asks the coordinator to take the member in. An attempt that nobody answered may have been
// heard: the next one is under the same id, and Close lets it end, for who leaves has to know its
// epoch. Else a member that nobody is would keep partitions for a session time-out.
func (g *GroupConsumer) join() (*proto.GroupAssignment, error) {
	ctx, cancel := context.WithTimeout(g.joining, g.config.session)
	defer cancel()
	if g.joinID == "" {
		g.joinID = newMemberID()
	}
	id := g.joinID
	answer, err := askCoordinator[proto.JoinGroupResponse](ctx, g.client, g.group,
		g.config.joinRequest(g.group, GroupStream, id))
	if err != nil {
		if errors.Is(err, context.DeadlineExceeded) && g.ctx.Err() == nil {
			err = errors.Join(ErrRequestTimeout, err)
		}
		return nil, err
	}
	g.joinID = ""
	g.mu.Lock()
	g.memberID, g.epoch, g.applied, g.joined = id, answer.MemberEpoch, -1, true
	g.mu.Unlock()
	return &answer.Assignment, nil
}

// live sends signs of life and applies assignments until the membership is over.
func (g *GroupConsumer) live(first *proto.GroupAssignment) error {
	ctx, cancel := context.WithCancel(g.ctx)
	defer cancel()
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
				select {
				case applied <- struct{}{}:
				default:
				}
			case <-ctx.Done():
				return
			}
		}
	})
	newest <- first
	seen := first.Version
	heard := time.Now()
	for failures := 0; ; {
		g.mu.Lock()
		now, stuck := g.applied, !g.atHand.polling && time.Since(g.atHand.heard) > g.config.maxPoll
		g.mu.Unlock()
		if stuck {
			g.leaveStuck()
			return errStuck
		}
		if now != seen { // an assignment is being applied: the broker would answer at once
			select {
			case <-applied:
			case <-time.After(g.config.session / 4):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		answer, err := g.heartbeat(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			failures, heard = 0, time.Now()
			if a := answer.Assignment; a != nil && a.Version != seen {
				seen = a.Version
				select { // the older one need not be applied any more
				case <-newest:
				default:
				}
				newest <- a
			}
		case !memberMayGoOn(err) && !errors.Is(err, context.DeadlineExceeded):
			return err
		default:
			if time.Since(heard) > g.config.session {
				return ErrUnknownMember // others may have everything by now
			}
			failures++
			select {
			case <-time.After(groupRetry.After(failures)):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
}

func (g *GroupConsumer) heartbeat(ctx context.Context) (*proto.HeartbeatResponse, error) {
	wait := g.config.heartbeatWait()
	g.mu.Lock()
	request := &proto.HeartbeatRequest{Group: g.group, MemberID: g.memberID,
		InstanceID: g.config.instance, MemberEpoch: g.epoch, Applied: g.applied,
		WaitMs: uint32(wait.Milliseconds())}
	g.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, wait+g.config.session/2)
	defer cancel()
	answer, err := askCoordinator[proto.HeartbeatResponse](ctx, g.client, g.group, request)
	g.config.unheard = err != nil
	return answer, err
}

// leaveStuck leaves the group because the application does not come back.
func (g *GroupConsumer) leaveStuck() {
	g.client.config.warn("leaving the consumer group because the application did not poll or commit in time",
		"group", g.group, "GroupMaxPollInterval", g.config.maxPoll)
	g.mu.Lock()
	g.atHand.stuck = true
	request := &proto.LeaveGroupRequest{Group: g.group, MemberID: g.memberID,
		InstanceID: g.config.instance, MemberEpoch: g.epoch}
	g.mu.Unlock()
	ctx, cancel := context.WithTimeout(g.ctx, g.config.session)
	defer cancel()
	// else its session ends
	_, _ = askCoordinator[proto.LeaveGroupResponse](ctx, g.client, g.group, request)
}
