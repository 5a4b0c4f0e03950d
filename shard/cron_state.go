package shard

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/shard/schedule"
)

// HasCronSchedules implements remote.Host.
func (s *partitionState) HasCronSchedules() bool {
	scheduler := existing[*schedule.Scheduler](s.machine.replicas.byID[s.ID].applied)
	return scheduler != nil && len(scheduler.Table.Schedules) > 0
}

// CronState implements remote.Host.
func (s *partitionState) CronState() []byte {
	b := binary.BigEndian.AppendUint16(nil, stateVersion)
	for _, p := range s.machine.replicas.byID[s.ID].applied.parts {
		if scheduler, is := p.Part.(*schedule.Scheduler); is {
			p.Part = &schedule.Scheduler{Table: scheduler.Table.WithoutMessages(s.Replica.AppliedOffset())}
			b = s.appendSection(b, p)
		}
	}
	return b
}
