package client

// ExtraAttemptsMax is how many interrupted attempts the broker gives back to a job.
const ExtraAttemptsMax = 3

// Nacks tracks a job's nacks, which bound the extra attempts that it may get.
type Nacks struct {
	Sent      bool
	confirmed map[uint32]bool // by attempt
}

// Confirm records that a nack has ended an attempt, so no crash has.
func (n *Nacks) Confirm(attempt uint32) {
	if n.confirmed == nil {
		n.confirmed = map[uint32]bool{}
	}
	n.confirmed[attempt] = true
}

// Extra returns the most extra attempts that the job can have earned before an attempt.
func (n *Nacks) Extra(attempt uint32) (extra uint32) {
	for earlier := uint32(1); n.Sent && earlier < attempt && extra < ExtraAttemptsMax; earlier++ {
		if !n.confirmed[earlier] {
			extra++
		}
	}
	return extra
}
