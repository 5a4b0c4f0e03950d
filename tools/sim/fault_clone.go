package main

// clone starts a second machine on a copy of a running node's data directory. The clone must never
// become ready, and it must not stop the original.
func (c *cluster) clone(n *node) {
	if n.state != nodeUp {
		return
	}
	old := c.copyOf(n)
	c.whileOutdated(old, func() (undo func()) {
		twin := &node{world: c.world, id: n.id, files: old.files}
		twin.shards, twin.restored = n.shards, true
		c.note("cloned", int64(n.id))
		twin.start()
		return func() {
			twin.held = true
			twin.kill()
		}
	})
}
