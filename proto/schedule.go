package proto

import "strings"

const (
	// HeaderDeliverPartition sets the target partition of a scheduled message, in decimal.
	HeaderDeliverPartition = "mq-deliver-partition"
	// HeaderSchedule names the recurring schedule that a message comes from.
	HeaderSchedule = "mq-schedule"

	// CancelMatchesMax and CancelBytesMax limit the keys and IDs in one CANCEL_SCHEDULED.
	CancelMatchesMax = 1_000
	CancelBytesMax   = 64 << 10

	// ScheduleRoomBytes is how far a scheduled message may exceed max.message.bytes as it is sent. It covers
	// the headers that the broker removes before the delivery.
	ScheduleRoomBytes = 128

	scheduleTopicPrefix = "__pulsemq.scheduled."
)

// ScheduleTopic returns the name of the topic that stores a topic's scheduled messages.
func ScheduleTopic(topic string) string { return scheduleTopicPrefix + topic }

// ScheduledFor returns the topic that a schedule topic belongs to. For any other name, it returns
// that name and false.
func ScheduledFor(name string) (topic string, ok bool) {
	return strings.CutPrefix(name, scheduleTopicPrefix)
}
