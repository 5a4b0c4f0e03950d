package tiering

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
	"github.com/pulsemq/pulsemq/tools/system/process/s3test"
)

// produceOrders fills a partition of the topic "orders" with enough for an object.
func (s *fixture) produceOrders(partition uint32) []string {
	s.t.Helper()
	values := objectOfOrders(partition)
	s.ctl.Run(fmt.Sprint("produce orders -p ", partition), values...)
	return values
}

func TestRehearsalLeavesTheLiveBrokersKeysUntouched(t *testing.T) {
	t.Parallel()
	live := newFixture(t)
	original := live.newBroker()
	original.Start()
	live.ctl.Run("topic create orders --partitions 1" + tieredFlag)
	orders := live.produceOrders(0)
	live.ctl.Run("remote flush --wait")
	// The original is stopped meanwhile, so that only the rehearsal can change its keys.
	original.Stop()
	id := live.clusters()[0]
	before := live.keys(id + "/")
	if !strings.Contains(fmt.Sprint(before), "/data/") {
		t.Fatalf("the broker has uploaded no object, only %v", before)
	}

	rehearsal := *live
	broker := rehearsal.newBroker()
	rehearsal.restore(id, broker, "--rehearsal")
	broker.Start()
	rehearsal.wantOutput("consume orders", orders...)
	rehearsal.produceOrders(0)
	for _, command := range []string{"remote flush --wait", "topic trim orders -p 0 --before 150",
		"remote flush --wait", "remote verify orders", "topic delete orders", "remote flush --wait"} {
		rehearsal.ctl.Run(command)
	}
	broker.Stop()

	if after := live.keys(id + "/"); !slices.Equal(after, before) {
		t.Fatalf("the live broker's keys were\n%v\nand are now\n%v", before, after)
	}
	original.Start()
	live.ctl.Run("produce orders", "later")
	live.ctl.Run("remote flush --wait") // it was not fenced
	live.wantOutput("consume orders", append(orders, "later")...)

	rehearsal.restore(id, rehearsal.newBroker(), "--fence")
	live.ctl.Expect("remote flush --wait", "1 the cluster is fenced")
	live.ctl.Expect("remote status", "3 it has been restored elsewhere")
}

func TestRestoreHoldsALiveBrokersObjectsUntilTheyAreReleased(t *testing.T) {
	t.Parallel()
	live := newFixture(t)
	live.newBroker().Start()
	live.ctl.Run("topic create orders --partitions 1" + tieredFlag)
	orders := live.produceOrders(0)
	live.ctl.Run("remote flush --wait")
	id, drill := live.clusters()[0], *live
	broker := drill.newBroker()
	drill.restore(id, broker)
	holder := slices.DeleteFunc(live.clusters(), func(other string) bool { return other == id })[0]

	live.produceOrders(0)
	live.ctl.Run(fmt.Sprint("topic trim orders -p 0 --before ", 2*len(orders)))
	live.ctl.Run("remote flush --wait")
	live.remoteCommand().Expect("release "+holder, "0 Nothing was changed")
	live.ctl.Run("remote verify orders")
	live.ctl.Expect("remote status", "0 "+holder+", since ")
	live.remoteCommand().Expect("list", "0 holds objects of "+id)
	live.remoteCommand().Expect("prune "+id+" --execute", "1 may still be in use")
	broker.Start()
	drill.wantOutput("consume orders", orders...)

	live.remoteCommand().Expect("release "+id+" --execute", "1 holds no objects")
	live.remoteCommand().Expect("release "+holder+" --execute", "0 Released")
	live.ctl.Run("remote verify orders")
	if keys := fmt.Sprint(live.keys(id + "/")); strings.Contains(keys, "/data/") {
		t.Errorf("the trimmed objects are still there: %s", keys)
	}
}

// Without remote.url, a single broker's bucket is a directory inside its data directory.
func TestSingleBrokerIsRestoredFromItsDefaultBucket(t *testing.T) {
	t.Parallel()
	s := &fixture{t: t}
	broker := s.newBroker()
	broker.Start()
	s.ctl.Run("topic create orders --partitions 1" + tieredFlag)
	orders := s.produceOrders(0)
	s.wantOutput("consume orders -g billing -n 100", orders[:100]...)
	s.ctl.Run("remote flush --wait")
	broker.Crash()

	// The new machine also has a journal directory.
	s.settings = []string{"storage.journal-dir=" + t.TempDir()}
	restored := s.newBroker()
	processtest.Must(s.t, os.Mkdir(restored.Data, 0o700))
	processtest.Must(s.t, os.Rename(filepath.Join(broker.Data, "remote"), filepath.Join(restored.Data, "remote")))
	s.restore(s.clusters("--data-dir", restored.Data)[0], restored)
	restored.Start()
	s.wantOutput("consume orders", orders...)
	s.wantOutput("consume orders -g billing -n 5", orders[100:]...)
}

func TestArchivedJobsAreRestoredFromTheBucket(t *testing.T) {
	t.Parallel()
	s, ctx := newFixture(t), processtest.Context(t)
	lost := s.newBroker()
	lost.Set("storage.retention-interval=100ms")
	lost.Start()
	s.ctl.Run("topic create jobs --partitions 1" + tieredFlag)
	s.ctl.Run("produce jobs", "invalid")
	client := lost.Connect()
	s.rejectJob(client, "invalid")
	s.ctl.Run("topic alter jobs --config retention.ms=1s --allow-data-loss")
	processtest.Eventually(t, func() bool { // only the archive has the job then
		d, err := client.Admin().DescribeTopic(ctx, "jobs")
		processtest.Must(t, err)
		return d.Partitions[0].LogStartOffset == 1
	})
	s.ctl.Run("topic alter jobs --unset retention.ms")
	s.ctl.Run("remote flush --wait")
	lost.Crash()

	restored := s.newBroker()
	s.restore(s.clusters()[0], restored)
	restored.Start()
	s.ctl.Expect("backup "+t.TempDir(), "0 jobs: also includes 1 archived dead job")
	client = restored.Connect()
	if n, err := client.Admin().RequeueDead(ctx, "workers", "jobs", 0, 0, 1); n != 1 || err != nil {
		t.Fatalf("requeued %d jobs (%v), want 1", n, err)
	}
	s.rejectJob(client, "invalid")
}

func TestAbandonedPartitionContinuesFromTheBucket(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "bucket")
	s := directoryFixture(t, dir)
	processtest.Must(s.t, os.Mkdir(dir, 0o700))
	c := s.newCluster()
	c.Start()
	s.ctl.Run("topic create orders --partitions 3 --replicas 1" + tieredFlag)
	orders := slices.Concat(s.produceOrders(0), s.produceOrders(1), s.produceOrders(2))
	s.ctl.Run("remote flush --wait")
	c.Nodes[2].Crash()
	processtest.Must(s.t, os.Rename(dir, dir+".unmounted"))
	c.AwaitDown(c.Nodes[2])
	s.ctl.Expect("cluster abandon 3", "0 0 partitions will lose all messages; 1 tiered partition will be restored")
	s.ctl.Expect("cluster abandon 3 --execute", "0 abandoned nodes: 3")

	// The partition's new leader still starts, and says what it is waiting for.
	c.Nodes[0].Stop()
	c.Nodes[1].Stop()
	c.Start(c.Nodes[:2]...)
	processtest.Eventually(t, func() bool {
		return strings.Contains(c.Nodes[0].Logged()+c.Nodes[1].Logged(), "waits for its restore point")
	})
	processtest.Must(s.t, os.Rename(dir+".unmounted", dir))
	s.wantOutput("consume orders", orders...)
	s.ctl.Run("produce orders -p 2", "later")
	s.ctl.Run("remote flush --wait")
}

func TestRestoreWithWrongCredentialsChangesNothing(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	s, dir := &fixture{t: t}, t.TempDir()
	wrong, data := filepath.Join(dir, "credentials"), filepath.Join(dir, "data")
	processtest.Must(s.t, os.WriteFile(wrong, []byte("[default]\naws_access_key_id = a\naws_secret_access_key = b\n"), 0o600))
	s.settings = append(server.Settings(""), "remote.credentials="+wrong)
	s.remoteCommand().Expect("restore 0123456789abcdef0123456789abcdef --execute --data-dir "+data, "1 remote.credentials")
	if _, err := os.Stat(data); err == nil {
		t.Fatal("the restore has created the data directory")
	}
}
