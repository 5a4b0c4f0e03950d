package pulsemq

import (
	"context"
	"slices"
	"time"
)

// idlePoll is how long a Poll must wait before a rebalance stops waiting for a manual commit. An application that
// is blocked in a Poll can't commit, but one that collects messages for a moment soon will.
const idlePoll = time.Second

// awaitHandover waits until the application is done with partitions, for up to three quarters of the rebalance
// timeout. After that, other members get the partitions and reprocess the unfinished records.
func (g *GroupConsumer) awaitHandover(ctx context.Context, keys []partKey) {
	ctx, cancel := context.WithTimeout(ctx, g.config.rebalance*3/4)
	defer cancel()
	g.mu.Lock()
	defer g.mu.Unlock()
	busy := func() bool { return slices.ContainsFunc(keys, g.delaysHandover) }
	for ctx.Err() == nil && busy() {
		// Nothing signals that a Poll has become idle.
		moment, cancel := context.WithTimeout(ctx, idlePoll/10)
		g.atHand.moved.waitWhile(moment, &g.mu, busy)
		cancel()
	}
}

// delaysHandover reports whether the application is processing a partition's records, or is expected to commit them. The
// caller must hold the lock.
func (g *GroupConsumer) delaysHandover(key partKey) bool {
	h, p := &g.atHand, g.owned[key]
	if _, handed := h.handed[key]; handed || p == nil {
		return handed
	}
	if turn := h.turns[key]; turn != nil && turn.part == p || p.acks.open != nil {
		return true
	}
	commitsLater := g.config.commit == 0 && g.knownToCommit && g.config.revoked.plain == nil && g.config.revoked.hook == nil
	idle := h.polling && !h.asked.IsZero() && time.Since(h.asked) >= idlePoll
	return commitsLater && p.hasUncommitted() && !idle
}
