package queue

// Freeze implements port.Freezer.
func (p *Partition) Freeze() func([]byte) []byte {
	if p.Offsets.Table.Queues() == 0 {
		return func(b []byte) []byte { return b }
	}
	return p.Offsets.Table.FreezeQueues()
}
