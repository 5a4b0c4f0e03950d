package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
)

func TestAMirrorThatWouldOmitArchivedJobsGetsAnError(t *testing.T) {
	old := []string{"filter", "order"}
	for _, c := range []struct {
		client   string
		settings []string
		archive  bool
		want     code
	}{
		{"pulsectl-mirror", old, true, codeUnsupportedVersion},
		{"pulsectl-mirror", old, false, 0},
		{"pulsectl-mirror", core.QueueGroupKeyNames(), true, 0},
		{"console", old, true, 0},
	} {
		b := newBench(t)
		b.session.sawRequest, b.session.conn.Client.Name = true, c.client
		if c.archive {
			b.view.topics = slices.Insert(b.view.topics, 0, testTopic(99, core.ArchiveTopic(b.view.TopicByName("orders").ID), 900, 1))
		}
		got := ask(b, &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers", ConfigNames: c.settings}}},
			&kmsg.DescribeConfigsResponse{}).Resources[0]
		if code(got.ErrorCode) != c.want {
			t.Errorf("%+v: got error %d", c, got.ErrorCode)
		}
	}
}
