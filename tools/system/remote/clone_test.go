package remote

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// These tests run real brokers with a directory as their bucket.

const (
	logActive      = "tiered storage is active"
	logFenced      = "tiered storage is fenced"
	logUnavailable = "the bucket is unavailable"
)

const tiered = " --config remote.storage.enable=true"

// awaitUpload creates a topic, and waits until a metadata snapshot in a directory has it.
func awaitUpload(ctl processtest.CLI, dir, topic string) {
	ctl.T.Helper()
	ctl.Run("topic create " + topic)
	processtest.Eventually(ctl.T, func() bool {
		files, _ := filepath.Glob(filepath.Join(dir, "*", "metadata", "[0-9]*"))
		return slices.ContainsFunc(files, func(file string) bool {
			snapshot, _ := os.ReadFile(file) // a newer one may have replaced it
			return strings.Contains(string(snapshot), topic)
		})
	})
}

func TestBrokerKeepsItsBucketWhenItBecomesACluster(t *testing.T) {
	t.Parallel()
	n := processtest.Start(t)
	own, shared := filepath.Join(n.Data, core.RemoteDir), filepath.Join(t.TempDir(), "shared")
	n.Ctl.Run("topic create plain")
	if _, err := os.Stat(own); err == nil {
		t.Fatal("a broker without a tiered topic has created its bucket")
	}
	n.Ctl.Run("topic create tiered" + tiered)
	n.AwaitLog(logActive)
	n.Stop()

	n.Standalone = false
	if err := n.TryStart(); err == nil || !strings.Contains(n.Logged(), "a cluster has no default bucket") {
		t.Fatalf("starting without remote.url returned %v", err)
	}
	n.Standalone = true
	n.Start() // the attempt has changed nothing
	n.Stop()

	processtest.Must(t, os.Rename(own, shared))
	n.Standalone = false
	n.Start("remote.url=" + shared)
	awaitUpload(n.Ctl, shared, "in-the-cluster")
	if log := n.Logged(); strings.Contains(log, logFenced) || strings.Contains(log, logUnavailable) {
		t.Error("the node is fenced, or its bucket is unavailable")
	}
}

func TestNodeWithAnotherURLIsNoticedAndFailoversFenceNothing(t *testing.T) {
	t.Parallel()
	right, wrong := t.TempDir(), t.TempDir()
	c := processtest.StartCluster(t, 3, "remote.url="+right)
	c.Ctl.Run("topic create tiered" + tiered)
	for _, n := range c.Nodes {
		n.AwaitLog(logActive)
	}
	for i, n := range c.Nodes {
		n.Crash()
		if i == 0 {
			n.Start("remote.url=" + wrong)
			n.AwaitLog("remote.url is the same on every node")
			n.Stop()
		}
		n.Start()
	}
	awaitUpload(c.Ctl, right, "after-failovers")
	if entries, _ := os.ReadDir(wrong); len(entries) != 0 {
		t.Errorf("the wrong directory has %v", entries)
	}
	for _, n := range c.Nodes {
		if log, _ := os.ReadFile(n.Log); strings.Contains(string(log), logFenced) {
			t.Fatalf("node %d was fenced", n.ID)
		}
	}
}

func TestCopyFencesOnlyItself(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	original, clone := processtest.Start(t, "remote.url="+dir), processtest.NewNode(t, "remote.url="+dir)
	original.Ctl.Run("topic create tiered" + tiered)
	original.AwaitLog(logActive)
	original.Stop()
	processtest.Must(t, os.CopyFS(clone.Data, os.DirFS(original.Data)))

	clone.Start()
	clone.AwaitLog(logFenced)
	clone.Ctl.Expect("remote status", "3 started from a copy of its data directory")
	original.Start()
	original.Ctl.Run("remote flush --wait")
	clone.Stop()
	original.Stop()

	// An operator who moves a broker to a new disk resumes it once.
	moved := processtest.NewNode(t, "remote.url="+dir)
	processtest.Must(t, os.CopyFS(moved.Data, os.DirFS(original.Data)))
	moved.Start()
	moved.AwaitLog(logFenced)
	moved.Ctl.Run("remote resume --execute")
	moved.Stop()
	moved.Start()
	moved.Ctl.Run("remote flush --wait")
}

func TestClusterAcceptsANodeThatHasMovedToAnotherDisk(t *testing.T) {
	t.Parallel()
	c := processtest.StartCluster(t, 3, "remote.url="+t.TempDir())
	c.Ctl.Run("topic create tiered" + tiered)
	n := c.Nodes[2]
	n.AwaitLog(logActive)
	n.Stop()
	processtest.Must(t, os.Rename(n.Data, n.Data+".old"))
	processtest.Must(t, os.CopyFS(n.Data, os.DirFS(n.Data+".old")))
	n.Start()
	n.AwaitLog("the data directory is a copy;")
	n.AwaitLog("has replaced its original")
	c.Ctl.Run("remote flush --wait")
}
