package loop

import (
	"bytes"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// blockingDisks can block a shard's thread while it submits a write, as a file system can.
type blockingDisks struct {
	memDisks
	core.DiskDriver
	armed atomic.Bool
}

func (d *blockingDisks) Driver(w core.Waker) (_ core.DiskDriver, err error) {
	d.DiskDriver, err = d.memDisks.Driver(w)
	return d, err
}

func (d *blockingDisks) Flush() error {
	if d.Pending() > 0 && d.armed.Load() {
		time.Sleep(100 * time.Millisecond)
	}
	return d.DiskDriver.Flush()
}

func TestBlockedThreadIsNamedAsTheCauseOfASlowAck(t *testing.T) {
	disks, log := &blockingDisks{memDisks: memDisks{mem.New()}}, new(bytes.Buffer)
	node, reactors := startNode(t, disks, testConfig(1, 1), log)
	r := reactors[0]
	id := r.create("orders", 1).Partitions[0].ID
	disks.armed.Store(true)
	r.respond(r.produce(id, "slow"))
	disks.armed.Store(false)
	if err := node.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(log.String(), "cause=thread") {
		t.Errorf("want a report with cause=thread, got\n%s", log)
	}
}
