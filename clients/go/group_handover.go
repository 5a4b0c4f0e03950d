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
	bound, cancel := context.WithTimeout(ctx, g.config.rebalance*3/4)
	defer cancel()
	g.mu.Lock()
	g.atHand.wasIdle = false
	busy := func() bool { return slices.ContainsFunc(keys, g.delaysHandover) }
	for bound.Err() == nil && busy() {
		// Nothing signals that a Poll has become idle.
		moment, cancel := context.WithTimeout(bound, idlePoll/10)
		g.atHand.moved.waitWhile(moment, &g.mu, busy)
		cancel()
	}
	awaitedCommit := ctx.Err() == nil && busy() && !slices.ContainsFunc(keys, g.isInUse)
	g.mu.Unlock()
	if awaitedCommit {
		g.client.config.warn("pulsemq: a rebalance was delayed by messages that were not committed; commit sooner, or set GroupOnRevoked to skip this wait",
			"group", g.group)
	}
}

// delaysHandover reports whether the application is processing a partition's records, or is expected to commit them. The
// caller must hold the lock.
func (g *GroupConsumer) delaysHandover(key partKey) bool {
	if g.isInUse(key) {
		return true
	}
	h, p := &g.atHand, g.owned[key]
	commitsLater := g.config.commit == 0 && g.knownToCommit && g.config.revoked.isEmpty()
	return commitsLater && p != nil && p.hasUncommitted() && !h.wasIdle && !h.isIdle()
}

// isInUse reports whether the application is processing a partition's records. The caller must hold the lock.
func (g *GroupConsumer) isInUse(key partKey) bool {
	h, p := &g.atHand, g.owned[key]
	if _, handed := h.handed[key]; handed || p == nil {
		return handed
	}
	turn := h.turns[key]
	return turn != nil && turn.part == p || p.acks.open != nil
}

func (h *atHand) isIdle() bool {
	return h.polling && !h.asked.IsZero() && time.Since(h.asked) >= idlePoll
}
