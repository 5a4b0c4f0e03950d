package cluster

// FollowerIn is a replica in a rack that the leader is not in; 0 when there is none.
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
