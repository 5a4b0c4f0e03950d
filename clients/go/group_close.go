package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// closeLeast is the minimum time that Close allows for the current record, and again for the final
// commit and leaving the group, even if its context ends sooner. Most programs call Close with the
// very context whose cancellation stopped them, and a member that does not leave blocks its
// partitions until its session times out.
const closeLeast = time.Second

// closeRetries is how long Close tries to leave the group while a broker is unreachable. After a cancellation, it is also
// how long Close waits for a slow broker.
const closeRetries = 5 * time.Second

// closeCommitRetries is how long a Close without a deadline retries its final commit.
const closeCommitRetries = 30 * time.Second

// Close shuts the consumer down gracefully. It waits for running handlers and their sends, or for a Records loop's
// current message. It then commits the finished messages, and leaves the group so that other consumers take over
// immediately. Messages that are not acked are redelivered; use [GroupConsumer.Drain] to wait for their acks.
// In manual mode, Close doesn't commit the messages that a handler has finished without an ack.
//
// Close waits until ctx is done, or for [GroupRebalanceTimeout] at most. It then commits and leaves
// anyway, which can take another second or two. If ctx was canceled, a slow broker gets up to five
// seconds for that. An unfinished message is redelivered. A static member keeps its partitions
// until its session times out.
//
// During an outage, Close retries the commit until the deadline of ctx, or for 30 seconds if ctx has none.
//
// Additional calls wait for the first one. When called from a handler, a Records loop or a callback, Close
// does not wait for its caller, whose message is redelivered.
func (g *GroupConsumer) Close(ctx context.Context) error { return g.end(ctx, false) }

// Drain is like [GroupConsumer.Close], but also waits until the delivered messages are acked. Polls
// return [ErrClosed] in the meantime.
// Do not call Drain from the polling goroutine.
func (g *GroupConsumer) Drain(ctx context.Context) error { return g.end(ctx, true) }

// abandon closes the consumer when its client is closed.
func (g *GroupConsumer) abandon() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = g.end(ctx, false)
}

func (g *GroupConsumer) end(ctx context.Context, drain bool) error {
	inLoop, inCallback := calledFrom("(*GroupConsumer).loop"), g.callbacks.isCaller()
	inHandler := calledFrom("(*handlerLoop).call")
	g.mu.Lock()
	first := !g.closed
	g.closed = true
	g.settling.fire()
	g.mu.Unlock()
	commitRetries := closeCommitRetries
	if _, ok := ctx.Deadline(); ok {
		commitRetries = max(closeCommitRetries, g.config.rebalance) // ctx ends by then
	}
	// An application that hangs must not block the group forever.
	ctx, forget := context.WithTimeout(ctx, g.config.rebalance)
	defer forget()
	patience, cancel := atLeast(ctx, closeLeast)
	defer cancel()
	if !first {
		if inLoop || inHandler || inCallback {
			return nil // the first Close may be waiting for this caller
		}
		if err := waitFor(patience, g.over); err != nil {
			return fmt.Errorf("pulsemq: group %q is still closing: %w", g.group, err)
		}
		return g.overErr
	}
	defer close(g.over)
	g.event()
	var unfinished error
	if !inLoop && !g.finished(patience, drain, inHandler) {
		defer close(g.gaveUp) // after the final commit, in case the program exits when Handle returns
		unfinished = fmt.Errorf("pulsemq: group %q: %s is still being processed and will be redelivered: %w",
			g.group, g.nameFirstOpen(), patience.Err())
	}
	g.mu.Lock()
	for _, turn := range g.atHand.turns {
		turn.abort(ErrClosed)
	}
	g.mu.Unlock()
	g.cancel()
	defer g.stopJoin()
	defer context.AfterFunc(patience, g.stopJoin)()
	g.goroutines.Wait()
	g.overErr = errors.Join(unfinished, g.part(ctx, patience, commitRetries, inCallback), g.reader.Close())
	g.client.leave(g)
	return g.overErr
}

// nameFirstOpen names the oldest open message, for an error.
func (g *GroupConsumer) nameFirstOpen() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.firstBusy(); p != nil {
		return fmt.Sprintf("%s/%d offset %d", p.key.topic, p.key.number, p.open.first())
	}
	return "a message"
}

// part releases all partitions and leaves the group.
func (g *GroupConsumer) part(ctx, patience context.Context, commitRetries time.Duration, inCallback bool) error {
	g.mu.Lock()
	member, epoch, joined := g.memberID, g.epoch, g.joined
	g.mu.Unlock()
	var hangs error
	if joined {
		keys := g.keys()
		g.stopReading(keys)
		g.runCallback(patience, g.config.revoked, g.revoke(keys))
	}
	if !inCallback && !g.callbacks.idle(patience) {
		hangs = fmt.Errorf("pulsemq: group %q: a rebalance callback has not returned: %w",
			g.group, patience.Err())
	}
	if !joined {
		return hangs
	}
	last, cancel := g.client.leaveContext(ctx)
	defer cancel()
	begun := time.Now()
	err := insist(last, begun, commitRetries, func() error { return g.commit(last, nil) })
	left := insist(last, begun, closeRetries, func() error { return g.config.leave(last, g.client, g.group, member, epoch) })
	return errors.Join(hangs, err, left)
}

// insist retries do while the error is retriable and time remains. A topic that stays unknown for closeRetries
// was deleted, so waiting longer would not help.
func insist(ctx context.Context, begun time.Time, limit time.Duration, do func() error) error {
	for failures := 1; ; failures++ {
		err := do()
		waited := time.Since(begun)
		if err == nil || !memberMayGoOn(err) || waited > limit || waited > closeRetries && errors.Is(err, ErrUnknownTopic) {
			return err
		}
		if !sleep(ctx, groupRetry.After(failures)) {
			return err
		}
	}
}

// finished waits until the application has finished its handlers, its current record in a loop and, with drain,
// all open records. It returns false if ctx ends first.
func (g *GroupConsumer) finished(ctx context.Context, drain, inHandler bool) bool {
	callers := 0
	if inHandler {
		callers = 1
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.atHand.moved.waitWhile(ctx, &g.mu, func() bool {
		h := &g.atHand
		return len(h.turns)+len(h.hung) > callers || h.waiting.count > 0 || h.looping || drain && (h.commits > 0 || g.awaitsAcks())
	})
}

// awaitsAcks reports whether any partition awaits an ack. The caller must hold the lock.
func (g *GroupConsumer) awaitsAcks() bool {
	for _, p := range g.owned {
		if g.awaitsAck(p) {
			return true
		}
	}
	return false
}

// awaitsAck reports whether a partition has an open record, other than one at which a loop has exited. The caller must hold
// the lock.
func (g *GroupConsumer) awaitsAck(p *groupPart) bool {
	h := &g.atHand
	return p.isBusy() && (h.left == nil || h.last.part != p || p.open.hasBelow(h.last.base))
}

// leaveContext returns the context for Close's last steps: storing the member's progress and leaving
// the group. A canceled ctx only asks the member to stop and sets no deadline. In that case, a
// connected broker gets enough time for a slow fsync or an election.
func (c *Client) leaveContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if !errors.Is(ctx.Err(), context.Canceled) {
		return atLeast(ctx, closeLeast)
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeRetries)
	check := time.AfterFunc(closeLeast, func() {
		if !c.cluster.Connected() {
			cancel()
		}
	})
	return last, func() {
		check.Stop()
		cancel()
	}
}

// atLeast returns a context that ends with ctx, but lasts for at least own.
func atLeast(ctx context.Context, own time.Duration) (context.Context, context.CancelFunc) {
	least := time.Now().Add(own)
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	forget := cancel
	if deadline, ok := ctx.Deadline(); ok {
		if deadline.Before(least) {
			deadline = least
		}
		lasting, forget = context.WithDeadline(lasting, deadline)
	}
	stop := context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.Canceled) {
			time.AfterFunc(time.Until(least), cancel)
		}
	})
	return lasting, func() {
		stop()
		forget()
		cancel()
	}
}
