package proto

import "strings"

const (
	// HeaderDeliverPartition fixes the partition of a scheduled message, as decimal text.
	HeaderDeliverPartition = "mq-deliver-partition"
	// HeaderSchedule names the recurring schedule that a message comes from.
	HeaderSchedule = "mq-schedule"

	// CancelMatchesMax and CancelBytesMax bound the keys and ids of one CANCEL_SCHEDULED.
	CancelMatchesMax = 1_000
	CancelBytesMax   = 64 << 10

	scheduleTopicPrefix = "__pulsemq.scheduled."
)

// ScheduleTopic names the topic in which the scheduled messages of a topic wait.
func ScheduleTopic(topic string) string { return scheduleTopicPrefix + topic }

// ScheduledFor names the topic that a schedule topic belongs to. Any other name is returned as it
// is, with false.
func ScheduledFor(name string) (topic string, ok bool) {
	return strings.CutPrefix(name, scheduleTopicPrefix)
}
