package pulsemq

import (
	"context"
	"slices"
)

// awaitHandover waits until the application is done with partitions, for up to three quarters of the rebalance
// timeout. After that, other members get the partitions and reprocess the unfinished records.
func (g *GroupConsumer) awaitHandover(ctx context.Context, keys []partKey) {
	bound, cancel := context.WithTimeout(ctx, g.config.rebalance*3/4)
	defer cancel()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.atHand.moved.waitWhile(bound, &g.mu, func() bool { return slices.ContainsFunc(keys, g.delaysHandover) })
}

// delaysHandover reports whether the application is processing or committing a partition's records. The caller must hold
// the lock.
func (g *GroupConsumer) delaysHandover(key partKey) bool {
	h, p := &g.atHand, g.owned[key]
	if p == nil {
		return false
	}
	turn, isLast := h.turns[key], h.last.part == p
	// A program that collects messages in manual mode finishes them in its callback, which runs after this wait.
	leftToCallback := g.config.isManual() && !g.config.revoked.isEmpty() && !isLast
	return turn != nil && turn.part == p || p.waiting > 0 || p.acks.open != nil || isLast && h.looping ||
		g.awaitsAck(p) && !leftToCallback || h.commits > 0 && p.hasUncommitted()
}
