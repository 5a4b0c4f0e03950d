package operate

import (
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Depth counts the jobs of a queue group by state.
type Depth struct {
	Ready         int64 `json:"ready"`
	InFlight      int64 `json:"in_flight"`
	Retrying      int64 `json:"retrying"`
	DeadLettering int64 `json:"dying"`
	Dead          int64 `json:"dead"`
}

// Add counts the jobs of one partition. With priorities, Ready is an estimate, because the broker
// learns a job's priority only when it reads the job.
func (d *Depth) Add(p *pulsemq.QueuePartition) {
	d.Ready += int64(p.Ready)
	d.InFlight += int64(p.Leased)
	d.Retrying += int64(p.Delayed)
	d.DeadLettering += int64(p.Dying)
	d.Dead += int64(p.Dead)
}

// Unfinished returns the number of jobs that have not been acked, dead-lettered or marked dead.
func (d *Depth) Unfinished() int64 { return d.Ready + d.InFlight + d.Retrying + d.DeadLettering }
