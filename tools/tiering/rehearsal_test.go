package tiering

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/process/s3test"
)

// produceOrders fills a partition of the topic "orders" with enough for an object.
func (s *site) produceOrders(partition uint32) []string {
	s.t.Helper()
	values := objectOfOrders(partition)
	s.ctl(fmt.Sprint("produce orders -p ", partition), values...)
	return values
}

func TestRehearsalLeavesTheLiveBrokersKeysUntouched(t *testing.T) {
	t.Parallel()
	live, dir := newSite(t), t.TempDir()
	original := live.startBroker(filepath.Join(dir, "live"))
	live.ctl("topic create orders --partitions 1" + tieredFlag)
	orders := live.produceOrders(0)
	live.ctl("remote flush --wait")
	// The original is stopped meanwhile, so that only the rehearsal can change its keys.
	live.must(original.Terminate())
	id := live.clusters()[0]
	before := live.keys(id + "/")
	if !strings.Contains(fmt.Sprint(before), "/data/") {
		t.Fatalf("the broker has uploaded no object, only %v", before)
	}

	rehearsal := *live
	rehearsal.restore(id, filepath.Join(dir, "rehearsal"))
	broker := rehearsal.startBroker(filepath.Join(dir, "rehearsal"))
	rehearsal.wantOutput("consume orders", orders...)
	rehearsal.produceOrders(0)
	for _, command := range []string{"remote flush --wait", "topic trim orders -p 0 --before 150",
		"remote flush --wait", "remote verify orders", "topic delete orders", "remote flush --wait"} {
		rehearsal.ctl(command)
	}
	live.must(broker.Terminate())

	if after := live.keys(id + "/"); !slices.Equal(after, before) {
		t.Fatalf("the live broker's keys were\n%v\nand are now\n%v", before, after)
	}
	live.startBroker(filepath.Join(dir, "live"))
	live.ctl("produce orders", "later")
	live.ctl("remote flush --wait") // it was not fenced
	live.wantOutput("consume orders", append(orders, "later")...)
}

// Without remote.url, a single broker's bucket is a directory inside its data directory.
func TestSingleBrokerIsRestoredFromItsDefaultBucket(t *testing.T) {
	t.Parallel()
	s, dir := &site{t: t}, t.TempDir()
	lost, restored := filepath.Join(dir, "lost"), filepath.Join(dir, "restored")
	broker := s.startBroker(lost)
	s.ctl("topic create orders --partitions 1" + tieredFlag)
	orders := s.produceOrders(0)
	s.wantOutput("consume orders -g billing -n 100", orders[:100]...)
	s.ctl("remote flush --wait")
	s.must(broker.Kill())
	s.must(os.Mkdir(restored, 0o700))
	s.must(os.Rename(filepath.Join(lost, "remote"), filepath.Join(restored, "remote")))

	// The new machine also has a journal directory.
	s.flags = []string{"--set", "storage.journal-dir=" + t.TempDir()}
	s.restore(s.clusters("--data-dir", restored)[0], restored)
	s.startBroker(restored)
	s.wantOutput("consume orders", orders...)
	s.wantOutput("consume orders -g billing -n 5", orders[100:]...)
}

func TestAbandonedPartitionContinuesFromTheBucket(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "bucket")
	s := directorySite(t, dir)
	s.must(os.Mkdir(dir, 0o700))
	c := s.newCluster()
	s.must(c.Start())
	s.ctl("topic create orders --partitions 3 --replicas 1" + tieredFlag)
	orders := slices.Concat(s.produceOrders(0), s.produceOrders(1), s.produceOrders(2))
	s.ctl("remote flush --wait")
	s.must(c.Nodes[2].Kill())
	s.must(os.Rename(dir, dir+".unmounted"))
	s.awaitOutput("cluster abandon 3", "0 partitions will lose all messages; 1 tiered partition will be restored")
	s.awaitOutput("cluster abandon 3 --execute", "abandoned nodes: 3")

	// The partition's new leader still starts, and says what it is waiting for.
	s.must(c.Nodes[0].Terminate())
	s.must(c.Nodes[1].Terminate())
	for _, n := range c.Nodes[:2] {
		s.must(os.Remove(n.Log))
	}
	s.must(c.Start(c.Nodes[:2]...))
	s.await(func() error {
		for _, n := range c.Nodes[:2] {
			if log, _ := os.ReadFile(n.Log); strings.Contains(string(log), "waits for its restore point") {
				return nil
			}
		}
		return errors.New("no node logs that it waits for the restore point")
	})
	s.must(os.Rename(dir+".unmounted", dir))
	s.wantOutput("consume orders", orders...)
	s.ctl("produce orders -p 2", "later")
	s.ctl("remote flush --wait")
}

func TestRestoreWithWrongCredentialsChangesNothing(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	s, dir := &site{t: t}, t.TempDir()
	wrong, data := filepath.Join(dir, "credentials"), filepath.Join(dir, "data")
	s.must(os.WriteFile(wrong, []byte("[default]\naws_access_key_id = a\naws_secret_access_key = b\n"), 0o600))
	_, err := s.try("", "pulsemq", "remote", "restore", "0123456789abcdef0123456789abcdef", "--execute",
		"--data-dir", data, "--set", "remote.url=s3://"+s3test.Bucket, "--set", "remote.endpoint=http://"+server.Address,
		"--set", "remote.credentials="+wrong)
	if err == nil || !strings.Contains(err.Error(), "remote.credentials") {
		t.Fatalf("the restore returns %v", err)
	}
	if _, err := os.Stat(data); err == nil {
		t.Fatal("the restore has created the data directory")
	}
}
