package tiering

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// produceOrders fills a partition of the topic "orders" with enough for an object.
func (s *site) produceOrders(partition uint32) (values []string) {
	s.t.Helper()
	for offset := range int64(largeOrders + 5) {
		values = append(values, order(partition, offset))
	}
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
	var warning string
	s.await(func() (err error) {
		warning, err = s.tryCtl("cluster abandon 3 --execute")
		return err
	})
	if !strings.Contains(warning, "0 partitions will lose all messages; 1 tiered partition will be restored") {
		t.Fatalf("the warning doesn't say that the partition will be restored:\n%s", warning)
	}

	// The partition's new leader still starts, and says what it is waiting for.
	s.must(c.Nodes[0].Terminate())
	s.must(c.Nodes[1].Terminate())
	for _, n := range c.Nodes[:2] {
		s.must(os.Remove(n.Log))
	}
	s.must(c.Start(c.Nodes[:2]...))
	s.await(func() error {
		if said := c.Said(); !strings.Contains(said, "waits for its restore point") {
			return fmt.Errorf("no node says that it waits:\n%s", said)
		}
		return nil
	})
	s.must(os.Rename(dir+".unmounted", dir))
	s.wantOutput("consume orders", orders...)
	s.ctl("produce orders -p 2", "later")
	s.ctl("remote flush --wait")
}
