package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestMissingTopicRaisesAWarning(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "topics.auto-create=false")
	client, err := pulsemq.Connect(within(t), b.native)
	must(t, err)
	defer client.Close()
	warned := func() bool {
		o, err := operate.GetOverview(within(t), client.Admin())
		must(t, err)
		return slices.ContainsFunc(o.Findings, func(f alert.Finding) bool {
			return f.Alert == "TopicMissing" && f.Subject == "orders" && f.Severity == alert.Watch
		})
	}
	c := dial(t, b.kafka)
	processtest.Eventually(t, func() bool {
		c.ask(&kmsg.MetadataRequest{Version: 12, AllowAutoTopicCreation: true,
			Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}})
		return warned()
	})
	createTopic(t, newClient(t, b), "orders", 1)
	processtest.Eventually(t, func() bool { return !warned() })
}
