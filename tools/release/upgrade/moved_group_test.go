package upgrade

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Some Kafka clients commit with the leader epoch 0, which a mirror's copies have too.
func TestAGroupThatMovedBeforeAnUpgradeKeepsItsOffset(t *testing.T) {
	t.Parallel()
	eachRelease(t, core.LevelMirroring, promoteMovedGroup)
}

func promoteMovedGroup(t *testing.T, old, current release) {
	source, destination := &fixture{t, processtest.NewNode(t, "kafka.port=0")}, &fixture{t, processtest.NewNode(t, "kafka.port=0")}
	source.with(old).Start()
	destination.with(old).Start()
	source.ctl(old, "topic create t --partitions 1")
	source.ctl(old, "produce t", numbers(0, 10))
	source.ctl(old, "consume t -g moved -n 2")

	mirror := processtest.CLI{T: t, Program: old.dir + "/pulsectl", Flags: destination.Ctl.Flags}.Command("mirror", "run", "--from=kafka://"+source.Kafka)
	must(0, mirror.Start())
	stop := sync.OnceFunc(func() { _, _ = mirror.Process.Kill(), mirror.Wait() })
	defer stop()
	hasOffset := func(want int64) error {
		client := destination.Connect()
		defer client.Close()
		offsets, err := client.Admin().GroupOffsets(t.Context(), "moved")
		return cmp.Or(err, processtest.Want(len(offsets) == 1 && offsets[0].Committed == want, "the group has the offsets %+v", offsets))
	}
	processtest.Eventually(t, func() error { return hasOffset(2) })
	admin := destination.Connect().Admin()
	processtest.Eventually(t, func() bool { // a group can't move until the mirror has released it
		return !slices.ContainsFunc(must(admin.DescribeTopic(t.Context(), "t")).Config, func(c pulsemq.ConfigEntry) bool {
			return c.Key == proto.TopicConfigMirrorHeldGroups && strings.Contains(c.Value, "moved")
		})
	})
	stop()
	commitWithEpochZero(t, destination.Kafka, "moved", "t", 9)

	source.Stop()
	source.with(current).Start()
	destination.Stop()
	destination.with(current).Start()
	destination.ctl(current, "mirror promote --execute --quiet-period 0s --from=kafka://"+source.Kafka)
	must(0, hasOffset(9))
}

func commitWithEpochZero(t *testing.T, broker, group, topic string, offset int64) {
	client := must(kgo.NewClient(kgo.SeedBrokers(broker), kgo.MaxVersions(kversion.V3_9_0())))
	defer client.Close()
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group, request.Topics = group, []kmsg.OffsetCommitRequestTopic{{Topic: topic,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: 0}}}}
	response := must(request.RequestWith(t.Context(), client))
	must(0, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
}
