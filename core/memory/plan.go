package memory

// Plan gives the table's sizes for one process, in bytes. core.PlanMemory makes it.
type Plan struct {
	Pool      int
	Overdraft int // how far reservations can take the pool below zero
	// StateShortage is how far below zero the pool can be while new state is admitted.
	StateShortage int
	Budgets       [Uses]Size
}

// Size is the memory of one budget, in bytes.
type Size struct {
	Guaranteed int
	Max        int // including what it borrows; 0 is unlimited
}

// Process has the settings that the table's sizes depend on.
type Process struct {
	Limit, SendBuffer int
	Reactors, Shards  int
}

// Instances returns how many budgets the process has for a use.
func (p Process) Instances(use Use) int {
	return [...]int{perProcess: 1, perReactor: p.Reactors, perShard: p.Shards}[table[use].scope]
}

func (p Process) maxOf(use Use) int {
	r := &table[use]
	bytes := max(r.atLeast, r.sendBuffers*p.SendBuffer)
	if r.limitShare > 0 {
		return max(bytes, p.Limit/p.Instances(use)/r.limitShare)
	}
	return bytes
}

const (
	// A guaranteed amount grows to 1/guaranteedShare of a large maximum.
	guaranteedShare = 64
	// If all of them would take more than 1/guaranteedHeapShare of the heap, they shrink, down to guaranteedPercentMin.
	guaranteedHeapShare  = 6
	guaranteedPercentMin = 25
)

// Guarantee sets the guaranteed amounts.
func (p *Plan) Guarantee(process Process, heap int) {
	for use := range Uses {
		if least := table[use].guaranteed; least > 0 {
			p.Budgets[use].Guaranteed = max(least, process.maxOf(use)/guaranteedShare)
		}
	}
	percent := min(max(100*(heap/guaranteedHeapShare)/p.Guaranteed(process), guaranteedPercentMin), 100)
	for use := range Uses {
		p.Budgets[use].Guaranteed = p.Budgets[use].Guaranteed * percent / 100
	}
}

// SetMaximums sets the maximums, once the size of the pool is known.
func (p *Plan) SetMaximums(process Process) {
	for use := range Uses {
		p.Budgets[use].Max = min(process.maxOf(use), p.Budgets[use].Guaranteed+p.Pool)
	}
}

// Guaranteed returns the sum of all guaranteed amounts.
func (p *Plan) Guaranteed(process Process) (bytes int) {
	for use := range Uses {
		bytes += process.Instances(use) * p.Budgets[use].Guaranteed
	}
	return bytes
}

// Essential returns what the broker's own threads can take when even the overdraft is used up. It excludes the
// essential amounts of clients.
func (p Process) Essential() (bytes int) {
	for use := range Uses {
		r, each := &table[use], table[use].transient
		if !r.perClient {
			each += r.essential
		}
		bytes += p.Instances(use) * each
		if r.alone {
			bytes += mib // the default limit on a message; only one such reservation can exceed the overdraft
		}
	}
	return bytes
}
