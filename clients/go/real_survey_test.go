package pulsemq_test

import (
	"fmt"
	"sync"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Each read runs once, and must be complete.
func TestReadsAreCompleteDuringLeaderTransfers(t *testing.T) {
	const partitions, groups, transfers = 6, 8, 36
	ctx := t.Context()
	client, err := pulsemq.Connect(ctx, processtest.StartCluster(t, 3).Brokers())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	a := client.Admin()
	for i := range groups {
		if _, err := a.CreateQueue(ctx, pulsemq.QueueSpec{Name: "jobs", Group: fmt.Sprint("g", i),
			Partitions: partitions, Replicas: 3}); err != nil {
			t.Fatal(err)
		}
	}
	listGroups := func() (n int, _ error) {
		for _, err := range a.ListGroups(ctx) {
			if n++; err != nil {
				return 0, err
			}
		}
		return n, nil
	}
	done := make(chan struct{})
	var readers sync.WaitGroup
	read := func(what string, want int, count func() (int, error)) {
		readers.Go(func() {
			for {
				if got, err := count(); err != nil || got != want {
					t.Errorf("%s returned %d items and %v, want %d", what, got, err, want)
					return
				}
				select {
				case <-done:
					return
				default:
				}
			}
		})
	}
	read("ListGroups", groups, listGroups)
	read("GroupOffsets", partitions, func() (int, error) { l, err := a.GroupOffsets(ctx, "g0"); return len(l), err })
	read("DescribeQueue", partitions, func() (int, error) { l, err := a.DescribeQueue(ctx, "g0"); return len(l), err })
	moved := 0
	for i := range uint32(transfers) {
		for _, topic := range []string{"jobs", "__groups"} {
			// A transfer is rejected while its target is catching up.
			moves, _ := a.AlterCluster(ctx, pulsemq.TransferLeader(topic, i%partitions, (i/partitions+i)%3+1))
			moved += len(moves)
		}
	}
	close(done)
	readers.Wait()
	if moved < transfers/2 {
		t.Errorf("only %d leaders were transferred", moved)
	}
}
