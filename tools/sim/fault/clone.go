package fault

import "github.com/pulsemq/pulsemq/tools/sim/world"

// cloneNode starts a second machine on a copy of a running node's data directory. The clone must never
// become ready, and it must not stop the original.
func (c *Injector) cloneNode(n *world.Node) {
	if n.State != world.NodeUp {
		return
	}
	old := c.copyOf(n)
	c.whileOutdated(old, func() (undo func()) {
		twin := &world.Node{World: c.World, ID: n.ID, Files: old.files}
		twin.Shards, twin.Restored = n.Shards, true
		c.Note("cloned", int64(n.ID))
		twin.Start()
		return func() {
			twin.KeptDown = true
			twin.Kill()
		}
	})
}
