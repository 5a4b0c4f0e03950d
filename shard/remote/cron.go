package remote

import "github.com/pulsemq/pulsemq/shard/port"

// A restore brings back a topic that is not tiered with its settings, so it must also bring back its cron schedules.
// The topic's delayed messages are in the same log, but stay out of the bucket like its other messages. Such a
// restore point therefore describes a log that begins at its end, and the manifest stays empty.

// uploadsOnlyCron reports whether the partition needs such restore points.
func (p *Part) uploadsOnlyCron() bool {
	return p.isSchedule() && p.Shard.RemoteMode() != port.RemoteUnused && p.Shard.HasView() &&
		p.host.HasCronSchedules() && !p.Tiered()
}

// uploads reports whether the partition needs restore points of either kind.
func (p *Part) uploads() bool { return p.Tiered() || p.uploadsOnlyCron() }

// stepCron is the part of a step that replaces the uploads of a tiered partition.
func (s *session) stepCron() {
	if p := s.points.waiting(); p != nil && s.Replica.LogStartOffset() > p.state.NextOffset {
		s.abandonPoint()
	}
	if s.stepManifest(); s.manifest.announced() {
		s.stepPoint()
	}
}
