package main

import "fmt"

// changeAddress restarts one node at a new address, or all nodes at new addresses or at each
// other's. Only the restarted nodes get the new seeds.
func (c *cluster) changeAddress(n *node) {
	moving := []*node{n}
	if c.chance(2) {
		moving = c.nodes
	}
	rotate, first := len(moving) > 1 && c.chance(2), moving[0].address()
	for i, n := range moving {
		switch {
		case !rotate:
			c.moveTo(n, c.newAddress())
		case i+1 < len(moving):
			c.moveTo(n, moving[i+1].address())
		default:
			c.moveTo(n, first)
		}
	}
}

func (c *cluster) newAddress() string {
	c.addresses++
	return fmt.Sprintf("host%d:9091", c.addresses)
}

// moveTo kills a node, which then restarts at another address.
func (c *cluster) moveTo(n *node, address string) {
	c.faults.injected.moved++
	c.note("moves to "+address, int64(n.id))
	c.end(n, n.kill)
	n.movedTo = address
}

// nodeAt returns the node of either cluster that has an address, or nil.
func (c *cluster) nodeAt(address string) *node {
	for _, nodes := range [][]*node{c.nodes, c.strangers} {
		for _, n := range nodes {
			if n.address() == address {
				return n
			}
		}
	}
	return nil
}
