package main

import (
	"os"
	"testing"
)

func TestApacheKafkaTakesPart(t *testing.T) {
	jvms := &kafkaJVMs{clients: os.Getenv("KAFKA_CLIENTS")}
	if jvms.clients == "" {
		t.Skip("KAFKA_CLIENTS names no folder that tools/kafka/install has filled")
	}
	s := settings(t)
	t.Chdir("../..")
	defer jvms.stop()
	for _, batch := range []int{0, 1, 50} {
		o, err := turn(t.Context(), s, &apacheKafka{jvms: jvms, flushMessages: 1}, Workload{
			RecordBytes: 256, BatchRecords: batch, Connections: 2, Partitions: 2, Records: 200})
		if err != nil || o.Acked != 200 || o.P50 <= 0 || o.P999 > o.Took {
			t.Errorf("batches of %d: %+v, %v", batch, o, err)
		}
	}
}
