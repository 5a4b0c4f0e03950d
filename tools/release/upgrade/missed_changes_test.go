package upgrade

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A node is down while the earlier release deletes a topic and creates another with its name. The node learns of
// both in the startup that migrates, which opens no partition.
func TestANodeThatMissedADeletionMigrates(t *testing.T) {
	t.Parallel()
	old, current := withLevel(t, core.LevelFloor-1), currentRelease(t)
	c, ctx := processtest.NewCluster(t, 3), processtest.Context(t)
	installAll(c, old)
	c.Start()
	s, late := &fixture{t, c.Nodes[0]}, c.Nodes[2]
	s.ctl(old, "topic create orders --partitions 1 --replicas 3")
	must(0, processtest.ProduceNumbered(ctx, s.Connect(), "orders", 0, history)) // enough to be written to a segment
	id := core.TopicID(must(s.Connect().Admin().DescribeTopic(ctx, "orders")).ID)
	deleted := filepath.Join(late.Data, format.PartitionDir(id, 0))
	stat := func() error {
		_, err := os.Stat(deleted)
		return err
	}
	processtest.Eventually(t, stat, fs.ErrNotExist)
	late.Stop()
	c.AwaitDown(late)
	must(s.Connect().Admin().DeleteTopic(ctx, "orders"))
	s.ctl(old, "topic create orders --partitions 1 --replicas 3")
	s.ctl(old, "produce orders", "new")
	c.Nodes[0].Crash()
	c.Nodes[1].Crash()

	installAll(c, current)
	c.Start()
	c.Ctl.Run("cluster health --exit-when-healthy")
	if err := stat(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("looking for the deleted partition's directory returns %v", err)
	}
	if kept := must(filepath.Glob(filepath.Join(late.Data, datadir.QuarantineDir, "*"))); len(kept) > 0 {
		t.Errorf("the node has quarantined %v", kept)
	}
	c.Nodes[0].Stop() // the next write needs the late node
	after := &fixture{t, late}
	after.Ctl.Run("produce orders", "later")
	after.wantOutput("consume orders", "new\nlater\n")
}
