package kafka

import "github.com/pulsemq/pulsemq/ring/mail"

// gapsFor works around clients that mishandle empty batches. After a response with only empty
// batches, kafkajs requests the same offset again, and kafka-go, whose readers use at most version
// 10, goes back to the start of the log.
func gapsFor(version int16) mail.Gaps {
	if version <= 10 {
		return mail.GapsHidden
	}
	return mail.GapsSkipped
}
