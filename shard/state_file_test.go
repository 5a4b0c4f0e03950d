package shard_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// The golden file covers every kind of partition and every section. It never changes, because
// other releases read these files and send the same bytes to their replicas. It omits
// the file headers, which the checksum at the end of each file covers.
func TestStateFilesAreUnchanged(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "a cluster's logs have other indexes and epochs")
	golden, err := os.ReadFile("testdata/state_files.golden")
	if err != nil {
		t.Fatal(err)
	}

	// Release 0.2 wrote the golden file. Since 0.3, partitions have other IDs. That changes each file's checksum and the queue
	// window's identity, which follows the window's length and lowest offset.
	fromID := regexp.MustCompile(`(?m)[0-9a-f]{8}$|(0000001c00|0000003601|0000004201)[0-9a-f]{16}`)
	want := fromID.ReplaceAllString(string(golden), "$1")

	// The level of release 0.7 changes only the window, which is sparse and has the topic's partition count and
	// the failure at offset 7, and the lengths that include it.
	want = strings.NewReplacer("000000f20002", "0000010c0002", "0300000031", "030000004b",
		"0000001c00"+"00080300010302000100010104010403776879",
		"0000003601"+"0000000004"+"000000200000000000"+"0102"+"0701"+"008000200000002003776879"+"00"+"001801"+
			"8899a6e5b733"+"00"+"01"+"070101").Replace(want)

	// The level of release 0.8 adds the empty filter to the window.
	want = strings.NewReplacer("0000010c0002", "000001180002", "030000004b", "0300000057", "0000003601", "0000004201",
		"001801"+"8899a6e5b7330001070101",
		"009801"+"8899a6e5b7330001070101"+"01"+"00"+"ffffffffffffffff7f"+"00").Replace(want)

	// The level of release 0.9 sets the flag which says that the group has had an SDK consumer.
	want = strings.Replace(want, "6d656d626572733a"+"0100", "6d656d626572733a"+"0180", 1)
	// Each table of offsets gets version 2, and ends with the topic's partition count.
	count := strings.Repeat("00", 16) + "080008" + "0000000000000001"
	want = strings.NewReplacer("0000003d0002", "000000580002", "02000000310001", "020000004c0002", "6e6f7465", "6e6f7465"+count,
		"000001180002", "000001330002", "020000004e0001", "02000000690002", "0300000057", count+"0300000057").Replace(want)
	options := segment.Options{StateBytes: 1, FlushBytes: 1}
	if got := writeStateFiles(t, shardtest.NewWithStore(t, options)); fromID.ReplaceAllString(got, "$1") != want {
		t.Errorf("the state files differ from the golden file:\n%s", got)
	}
}

// writeStateFiles fills a new node and returns its state files in the golden file's format.
func writeStateFiles(t *testing.T, n *shardtest.Node) string {
	create := func(name string, settings ...string) core.PartitionID {
		return n.Create(name, 1, settings...).Partitions[0].ID
	}
	produce := func(id core.PartitionID, producer int64, sequence int32) {
		n.One(n.ProduceRequest(id,
			shardtest.BatchSpec{Records: 10, Value: 8, Producer: producer, Sequence: sequence}))
	}
	shardtest.ProduceN(n, create("plain"), 1, 1, 8)

	id := create("producers")
	produce(id, 3, 0)
	produce(id, 4, 0)
	produce(id, 3, 10)

	id = create("offsets")
	shardtest.ProduceN(n, id, 1, 5, 8)
	n.Own(id, "readers", 4)
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "readers", Owner: 4, Offset: 3,
		Metadata: "note"})

	id = create("everything", "dedup.window.ms", "3600000")
	produce(id, 5, 0)
	n.ProduceAttributes(id, proto.Attributes{ID: []byte("a")}, proto.Attributes{ID: []byte("b")})
	n.Own(id, "readers", 2)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(8)
	w.Ack(1, 3, 6)
	reject := shardtest.Outcome(proto.SettlementReject, 1, 7, 8)
	reject.Reason = "why"
	w.MustSettle(reject)

	schedule := proto.ScheduleTopic("plain")
	n.Admin(&proto.MetadataRequest{Names: []string{schedule}})
	n.Clock.Advance(time.Second)
	n.RunUntilIdle()
	n.ProduceAttributes(n.View.TopicByName(schedule).Partitions[0].ID,
		proto.Attributes{Delay: 1}, proto.Attributes{Delay: 3_600_000})

	n.Groups()
	n.Join("members", "a", "", "plain")
	for range 8 {
		n.Clock.Advance(time.Second)
		n.RunUntilIdle()
	}

	var got strings.Builder
	n.View.TopicsAfter("", func(topic *core.Topic) bool {
		for number := range topic.Partitions {
			fs := n.Disks[0].Dir.FS
			dir := format.PartitionDir(topic.ID, core.PartitionNumber(number))
			entries, _ := fs.List(dir) // a partition without data has no directory
			for _, entry := range entries {
				if strings.HasSuffix(entry.Name, format.StateExtension) {
					fmt.Fprintf(&got, "%s/%d %x\n", topic.Name, number,
						readFile(t, fs, dir+"/"+entry.Name, entry.Size)[format.FileHeaderBytes:])
				}
			}
		}
		return true
	})
	return got.String()
}

func readFile(t *testing.T, fs core.FS, path string, size int64) []byte {
	f, err := fs.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, size)
	if _, err := f.ReadAt(b, 0); err != nil {
		t.Fatal(err)
	}
	return b
}
