package kafka

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func retentionChange(topic string, hours int) *kmsg.IncrementalAlterConfigsRequest {
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new(fmt.Sprint(hours * 3_600_000))}}}}}
}

func changeRetention(c conn, topic string, hours int) error {
	response, err := c.try(retentionChange(topic, hours))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
}

func TestConcurrentChangesOfOneTopicAllSucceed(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	createTopic(t, newClient(t, nodes[0]), "orders", 1)
	var clients sync.WaitGroup
	for i, b := range nodes {
		c := dial(t, b.kafka)
		clients.Go(func() {
			for n := range 3 {
				if err := changeRetention(c, "orders", 1+3*i+n); err != nil {
					t.Errorf("node %d, change %d: %v", i+1, n, err)
				}
			}
		})
	}
	clients.Wait()
}

func TestAChangeThatWaitedInAPausedNodeDoesNotOverrideALaterOne(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	createTopic(t, newClient(t, nodes[0]), "orders", 1)
	paused, late := nodes[2], dial(t, nodes[2].kafka)
	late.offered()

	must(t, paused.Halt())
	pausedAt := time.Now()
	_, err := late.Write(kmsg.NewRequestFormatter().AppendRequest(nil, retentionChange("orders", 1), 1))
	must(t, err)
	nodes[0].AwaitLog("another node is down")
	must(t, changeRetention(dial(t, nodes[0].kafka), "orders", 48))
	time.Sleep(6*time.Second - time.Since(pausedAt)) // the fault is a pause in which a client may give up
	must(t, paused.Resume())

	must(t, late.SetDeadline(time.Now().Add(responseWait)))
	_, _ = readFrame(late) // a node that is behind may close the connection instead
	admin := processtest.Connect(t, nodes[0].native).Admin()
	d, err := admin.DescribeTopic(within(t), "orders")
	must(t, err)
	for _, c := range d.Config {
		if c.Key == "retention.ms" && c.Value != "2d" {
			t.Errorf("retention.ms is %s, want the later change's 2d", c.Value)
		}
	}
}
