package kafka

import "github.com/pulsemq/pulsemq/ring/mail"

// gapsFor allows for clients that mistake batches without records. After an answer of only such,
// kafkajs asks for the same offset again, and kafka-go, whose readers send version 10 at most,
// returns to the log's start.
func gapsFor(version int16) mail.Gaps {
	if version <= 10 {
		return mail.GapsHidden
	}
	return mail.GapsSkipped
}
