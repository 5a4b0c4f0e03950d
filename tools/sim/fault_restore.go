package main

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// oldCopy is a copy of a node's data directory.
type oldCopy struct {
	of      *node
	files   *mem.FS
	history *core.History // the copy has no token that this lacks
}

func (c *cluster) copyOf(n *node) *oldCopy {
	return &oldCopy{n, n.files.Kill(c.random.Uint64()), n.step.CurrentHistory()}
}

// restore starts a node on a snapshot that was taken while it was running.
func (c *cluster) restore(n *node) {
	if n.state == nodeUp {
		c.startOn(c.copyOf(n))
	}
}

// restoreBackup starts a node on a copy that was made while it was stopped.
func (c *cluster) restoreBackup(n *node) {
	if n.state != nodeUp {
		return
	}
	backup := &oldCopy{of: n}
	n.held = true
	c.changes++
	c.every(5e6, func() bool {
		if n.state != nodeDown {
			backup.history = n.step.CurrentHistory()
			n.stop()
			return true
		}
		n.held = false
		c.changes--
		if backup.files = n.files.Kill(c.random.Uint64()); backup.history != nil {
			c.startOn(backup)
		}
		return false
	})
}

// startOn runs a node on an old copy for a while, however often it is refused and restarted. The
// node must never become ready on it.
func (c *cluster) startOn(old *oldCopy) {
	n := old.of
	c.whileOutdated(old, func() (undo func()) {
		n.kill()
		newest := n.files
		n.files, n.restored = old.files, true
		c.note("restored from an old copy", int64(n.id))
		return func() {
			n.kill()
			n.files, n.restored = newest, false
		}
	})
}

// whileOutdated waits until all other nodes know that a copy is outdated, calls begin, and undoes
// it after an outage. A node that knows this only from an announcement forgets it when it restarts,
// which ends the fault early.
func (c *cluster) whileOutdated(old *oldCopy, begin func() (undo func())) {
	var undo func()
	var until int64
	witnesses := map[*node]int{} // the lives in which they know it is outdated
	c.changes++
	c.every(5e6, func() bool {
		if undo == nil {
			if c.knownOutdated(old, witnesses) {
				c.faults.injected.oldCopies++
				undo, until = begin(), c.clock.monotonic+c.outage()
			}
			return true
		}
		if c.clock.monotonic < until && !slices.ContainsFunc(c.nodes, func(n *node) bool {
			return witnesses[n] != 0 && witnesses[n] != n.life
		}) {
			return true
		}
		undo()
		c.changes--
		return false
	})
}

func (c *cluster) knownOutdated(old *oldCopy, witnesses map[*node]int) bool {
	clear(witnesses)
	for _, other := range c.nodes {
		switch {
		case other.state != nodeUp:
			return false
		case other == old.of || !old.history.Includes(old.of.tokenIn(other.step.Views.Load())):
		case old.history.Includes(other.router.AnnouncedToken(old.of.id)):
			return false
		default:
			witnesses[other] = other.life
		}
	}
	return true
}

// tokenIn returns the node's registered start token in a view.
func (n *node) tokenIn(view core.View) core.StartToken {
	for _, b := range view.Brokers() {
		if b.ID == n.id {
			return b.Token
		}
	}
	return core.StartToken{}
}
