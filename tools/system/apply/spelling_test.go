package apply

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/admin/spec"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A file and the Kafka port translate Kafka's settings separately, because only the port rounds numbers.
func TestAFileReadsKafkasSettingsAsTheKafkaPortDoes(t *testing.T) {
	const topic = "settings"
	values := []string{"-1", "-2", "2", "9223372036854775807", "True", "false", "delete,compact", "CreateTime", "LogAppendTime"}
	s := startSite(t, nil)
	must(s.admin.CreateTopic(s.ctx, pulsemq.TopicSpec{Name: topic, Partitions: 1, Config: map[string]string{"durability": "none"}}))
	kafka := must(kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.RequestTimeoutOverhead(processtest.Patience)))
	defer kafka.Close()
	alter := func(name string, value *string, op kmsg.IncrementalAlterConfigOp) (accepted bool) {
		request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Op: op, Value: value}}}}}
		return must(request.RequestWith(s.ctx, kafka)).Resources[0].ErrorCode == 0
	}
	var compared []string
	for _, name := range core.KafkaSettingNames {
		for _, value := range values {
			if !alter(name, &value, kmsg.IncrementalAlterConfigOpSet) {
				continue
			}
			wanted := spec.Cluster{Topics: map[string]spec.Topic{topic: {Config: map[string]string{"durability": "none", name: value}}}}
			plan := must(spec.Target{Admin: s.admin, Timeout: processtest.Patience}.Plan(s.ctx, wanted, spec.Options{}))
			if len(plan.Problems) > 0 { // the port has rounded a number
				continue
			}
			if compared = append(compared, name+"="+value); len(plan.Changes) > 0 {
				t.Errorf("after the Kafka port has set %s=%s, a file with that setting would %s", name, value, plan.Changes[0].Text)
			}
		}
		if !alter(name, nil, kmsg.IncrementalAlterConfigOpDelete) {
			t.Fatalf("the Kafka port can't reset %s", name)
		}
	}
	for _, setting := range []string{"retention.ms=-1", "retention.bytes=-1", "local.retention.ms=-2", "local.retention.bytes=-2",
		"cleanup.policy=delete,compact", "message.timestamp.type=LogAppendTime", "message.timestamp.after.max.ms=9223372036854775807"} {
		if !slices.Contains(compared, setting) {
			t.Errorf("the port or the file rejects %s", setting)
		}
	}
}
