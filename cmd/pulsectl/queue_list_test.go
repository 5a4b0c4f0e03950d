package main

import (
	"errors"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestQueueListReportsAPartitionThatItCannotCount(t *testing.T) {
	var q listedQueue
	q.addPartition(&pulsemq.QueuePartition{Topic: "mail", Available: 3})
	q.addPartition(&pulsemq.QueuePartition{Topic: "sms", Partition: 1, Err: errors.New("corrupt")})
	const want = "topic sms partition 1: corrupt"
	if q.Ready != 3 || len(q.Topics) != 2 || q.Incomplete != want {
		t.Errorf("got %+v, want 3 ready jobs, 2 topics and %q", q, want)
	}
}
