package kafka

import "github.com/pulsemq/pulsemq/ring/mail"

// readUncommitted is the default isolation level of Fetch and ListOffsets. Any other value is
// treated as read_committed, which reveals less.
const readUncommitted = 0

// gapsFor works around clients that mishandle empty batches. After a response with only empty
// batches, kafkajs requests the same offset again, so it gets a control batch instead. kafka-go,
// whose readers use at most version 10, goes back to the start of the log after an empty batch, and
// passes control records to the application. It gets a control record that it skips.
func gapsFor(version int16) mail.Gaps {
	if version <= 10 {
		return mail.GapsHidden
	}
	return mail.GapsSkipped
}
