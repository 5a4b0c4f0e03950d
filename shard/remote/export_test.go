package remote

// SavedStateBytes returns the size of the states that wait for a restore point on the part's shard.
func (p *Part) SavedStateBytes() int64 { return p.shared.budget.stateBytes }
