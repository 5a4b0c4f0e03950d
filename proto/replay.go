package proto

// HeaderTopic names the topic that a dead-lettered message came from. A replay writes to that topic.
const HeaderTopic = "mq-topic"

// HeaderGroup names a queue group. On a dead-lettered message, it is the group in which the job
// failed. In a batch with attributes, it marks a replayed job: other queue groups skip the record,
// and its ID is not deduplicated.
const HeaderGroup = "mq-group"

// ReplayRoomBytes is how far a replayed job may exceed max.message.bytes, because a replay adds
// HeaderGroup. The job must be alone in its batch, and in a transaction.
const ReplayRoomBytes = 1 << 10

// IsReplay reports whether a batch consists of one replayed job.
func (b Batch) IsReplay() bool {
	if !b.HasAttributes() || b.Count() != 1 {
		return false
	}
	for name := range AllHeaders(b.Records()) {
		if string(name) == HeaderGroup {
			return true
		}
	}
	return false
}

// ReplayGroupOf returns the only queue group that receives a record of a batch with attributes. It
// is empty if every group does. The result aliases the header's value.
func ReplayGroupOf(headers []Header) (group []byte) {
	for i := range headers {
		if string(headers[i].Key) == HeaderGroup {
			group = headers[i].Value
		}
	}
	return group
}
