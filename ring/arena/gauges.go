package arena

// Gauges describes how an arena's budget is used.
type Gauges struct {
	ReservedBytes int64 // the budget, in whole blocks
	InUseBytes    int64 // slabs that are in use, or released but not yet reclaimed
	ResidentBytes int64 // blocks whose memory may be resident
}

// Gauges may be called from any thread.
func (s *space) Gauges() Gauges {
	return Gauges{
		ReservedBytes: int64(len(s.bytes)),
		InUseBytes:    s.inUse.Load(),
		ResidentBytes: s.resident.Load(),
	}
}
