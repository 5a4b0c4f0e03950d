package fault

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// oldCopy is a copy of a node's data directory.
type oldCopy struct {
	of      *world.Node
	files   *mem.FS
	history *core.History // the copy has no token that this lacks
}

func (c *Injector) copyOf(n *world.Node) *oldCopy {
	return &oldCopy{n, n.Files.Kill(c.Random.Uint64()), n.Step.CurrentHistory()}
}

// restore starts a node on a snapshot that was taken while it was running.
func (c *Injector) restore(n *world.Node) {
	if n.State == world.NodeUp {
		c.startOn(c.copyOf(n))
	}
}

// restoreBackup starts a node on a copy that was made while it was stopped.
func (c *Injector) restoreBackup(n *world.Node) {
	if n.State != world.NodeUp {
		return
	}
	backup := &oldCopy{of: n}
	n.KeptDown = true
	c.Changes++
	c.Every(5e6, func() bool {
		if n.State != world.NodeDown {
			backup.history = n.Step.CurrentHistory()
			n.Stop()
			return true
		}
		n.KeptDown = false
		c.Changes--
		if backup.files = n.Files.Kill(c.Random.Uint64()); backup.history != nil {
			c.startOn(backup)
		}
		return false
	})
}

// startOn runs a node on an old copy for a while, however often it is rejected and restarted. The
// node must never become ready on it.
func (c *Injector) startOn(old *oldCopy) {
	n := old.of
	c.whileOutdated(old, func() (undo func()) {
		n.Kill()
		newest := n.Files
		n.Files, n.Restored = old.files, true
		c.Note("restored from an old copy", int64(n.ID))
		return func() {
			n.Kill()
			n.Files, n.Restored = newest, false
		}
	})
}

// whileOutdated waits until all other nodes know that a copy is outdated, calls begin, and undoes
// it after an outage. A node that knows this only from an announcement forgets it when it restarts,
// which ends the fault early.
func (c *Injector) whileOutdated(old *oldCopy, begin func() (undo func())) {
	var undo func()
	var until int64
	witnesses := map[*world.Node]int{} // the lives in which they know it is outdated
	c.Changes++
	c.Every(5e6, func() bool {
		if undo == nil {
			if c.knownOutdated(old, witnesses) {
				c.Count(world.CountOldCopies)
				undo, until = begin(), c.Clock.Elapsed+c.outage()
			}
			return true
		}
		if c.Clock.Elapsed < until && !slices.ContainsFunc(c.Nodes, func(n *world.Node) bool {
			return witnesses[n] != 0 && witnesses[n] != n.Life
		}) {
			return true
		}
		undo()
		c.Changes--
		return false
	})
}

func (c *Injector) knownOutdated(old *oldCopy, witnesses map[*world.Node]int) bool {
	clear(witnesses)
	for _, other := range c.Nodes {
		switch {
		case other.State != world.NodeUp:
			return false
		case other == old.of || !old.history.Includes(tokenIn(old.of, other.Step.Views.Load())):
		case old.history.Includes(other.Router.AnnouncedToken(old.of.ID)):
			return false
		default:
			witnesses[other] = other.Life
		}
	}
	return true
}

// tokenIn returns the node's registered start token in a view.
func tokenIn(n *world.Node, view core.View) core.StartToken {
	for _, b := range view.Brokers() {
		if b.ID == n.ID {
			return b.Token
		}
	}
	return core.StartToken{}
}
