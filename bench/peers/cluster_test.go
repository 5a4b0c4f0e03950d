package main

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestThreeReplicasOnPulseMQ(t *testing.T) {
	s := newSeries(t, 1)
	s.programs, s.report.Environment.Memory = processtest.Programs(t), 8<<30
	check(t, replicaSuite{rate: 100, duration: s.duration}.measure(t.Context(), s.fixture, startPulseMQCluster, ourReplicas))
	wantIn(t, figureValues(s.report.Row(namePulseMQ).Figures), "rate [", "p50 [", "p99 [")
}

func TestClusterIsReadyWithAllReplicasAndLeaders(t *testing.T) {
	all := []int32{1, 2, 3}
	for want, last := range map[string]kmsg.MetadataResponseTopicPartition{
		"<nil>":              {Leader: 3, ISR: all},
		"leads no partition": {Leader: 2, ISR: all},
		"the leader -1":      {Leader: -1, ISR: all},
		"[2 3] in sync":      {Leader: 3, ISR: all[1:]},
	} {
		topic := kmsg.MetadataResponseTopic{Topic: new("t"),
			Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 1, ISR: all}, {Leader: 2, ISR: all}, last}}
		wantIn(t, fmt.Sprint(checkInSync(&kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{topic}}, 3)), want)
	}
}
