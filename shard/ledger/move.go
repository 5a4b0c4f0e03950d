package ledger

// AllowsMove reports whether the node's memory would not be short after one of this shard's partitions has moved.
// On its new shard, the partition may have to do without the memory that this shard guarantees to each kind.
func (l *Ledger) AllowsMove() bool {
	if l.node == nil {
		return true
	}
	needed := l.node.plan.State / shortShare
	for kind := range admittedKinds {
		needed += min(l.used[kind], l.guaranteed())
	}
	return l.node.Free() >= needed
}

// AllowsTiering reports whether the node's memory would not be short after this shard has received a tiered partition.
// The first one makes a shard take its memory for tiered storage.
func (l *Ledger) AllowsTiering() bool {
	return l.node == nil || l.used[Tiering] > 0 ||
		l.node.Free() >= l.node.plan.State/shortShare+l.node.plan.TieringInState/l.node.shards
}

// Remove releases the memory of a partition that has left the shard. Waiting for the next count would charge the
// node twice for it. The caller must restart the count in progress.
func (l *Ledger) Remove(usage *Usage) {
	for kind := range stateKinds {
		l.used[kind] -= min(usage[kind], max(0, l.charged(kind)))
		l.budgets[kind].Set(l.charged(kind))
	}
}
