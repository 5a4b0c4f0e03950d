package fault

import "github.com/pulsemq/pulsemq/tools/sim/world"

// changeAddress restarts one node at a new address, or all nodes at new addresses or at each
// other's. Only the restarted nodes get the new seeds.
func (c *Injector) changeAddress(n *world.Node) {
	moving := []*world.Node{n}
	if c.Chance(2) {
		moving = c.Nodes
	}
	rotate, first := len(moving) > 1 && c.Chance(2), moving[0].Address()
	for i, n := range moving {
		switch {
		case !rotate:
			c.moveTo(n, c.NewAddress())
		case i+1 < len(moving):
			c.moveTo(n, moving[i+1].Address())
		default:
			c.moveTo(n, first)
		}
	}
}

// moveTo kills a node, which then restarts at another address.
func (c *Injector) moveTo(n *world.Node, address string) {
	c.Count(world.CountMoved)
	c.Note("moves to "+address, int64(n.ID))
	c.end(n, n.Kill)
	n.MovedTo = address
}
