package progress

// A periodic offset commit is deferrable: it waits briefly for another write on the shard, and shares its commit.

// deferFlush reports whether the shard's pending entries wait for a later turn, and starts the wait if so.
func (m *Shard) deferFlush() bool {
	d := &m.deferral
	if d.NewMessages(m.Shard) || d.Expired(m.Shard) || m.urgent || len(m.dirty) == 0 {
		d.End()
		return false
	}
	d.Start(m.Shard)
	return true
}

// FlushDue returns the monotonic time at which Flush must write the deferred entries, or math.MaxInt64 if there
// are none.
func (m *Shard) FlushDue() int64 { return m.deferral.Due() }

// LogAdvanced ends the wait if the partition is about to move.
func (cs *Log) LogAdvanced() {
	if cs.Draining && len(cs.pending) > 0 {
		cs.shard.deferral.Expire(cs.Shard)
	}
}

// Drained implements port.Drainer, so that a move doesn't fail the deferred entries.
func (cs *Log) Drained() bool { return len(cs.pending) == 0 || !cs.shard.deferral.Waiting() }
