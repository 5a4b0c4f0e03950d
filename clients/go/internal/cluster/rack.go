package cluster

// FollowerIn returns a replica in the rack, or 0 if there is none or the leader is in that rack.
func (c *Cluster) FollowerIn(rack string, p Partition) uint32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.brokers[p.Leader].Rack == rack {
		return 0
	}
	for _, node := range p.Replicas {
		if c.brokers[node].Rack == rack {
			return node
		}
	}
	return 0
}
