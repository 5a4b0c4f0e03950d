package remote

// SavedStateBytes returns the size of the states that wait for a restore point on the part's shard.
func (p *Part) SavedStateBytes() int64 { return p.shared.budget.stateBytes }

// OccupySweeps makes the sweeps of the part's shard wait, as if other partitions were being swept.
func (p *Part) OccupySweeps() (release func()) {
	b := &p.shared.budget.sweeps
	b.running += sweepsMax
	return func() {
		b.running -= sweepsMax
		b.wakeFirst()
	}
}
