package operate

import pulsemq "github.com/pulsemq/pulsemq/clients/go"

// CheckDeletable returns an error if the broker would refuse to delete a topic, so that a dry run fails too.
func CheckDeletable(d *pulsemq.TopicDescription) error {
	if !d.ReceivesDeadLetters {
		return nil
	}
	return pulsemq.ErrInvalidRequest.Errorf(
		"topic %q is in use as a dead-letter topic: first change or unset dead.letter.topic on the topics and queue groups that use it",
		d.Name)
}
