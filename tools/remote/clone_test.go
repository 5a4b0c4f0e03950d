package remote

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// These tests run real brokers with a directory as their bucket.

const (
	logActive      = "tiered storage is active"
	logFenced      = "tiered storage is fenced"
	logUnavailable = "the bucket is unavailable"
)

// clusterScene is a cluster whose nodes have not been started yet.
type clusterScene struct {
	*testing.T
	*process.Cluster
}

func newClusterScene(t *testing.T, nodes int, arguments ...string) clusterScene {
	c, err := process.NewCluster(processtest.Broker(t), t.TempDir(), nodes, slices.Concat(process.Small, arguments)...)
	s := clusterScene{t, c}
	s.check(err)
	t.Cleanup(c.Destroy)
	return s
}

func (s clusterScene) check(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

// startStandalone starts a node's data directory as a single broker.
func (s clusterScene) startStandalone(n *process.Node) {
	var err error
	n.Process, err = process.Start(n.Program, n.Log, slices.Concat(n.Arguments, []string{"--data-dir", n.Data,
		"--listen", n.Clients, "--admin", n.Operators, "--set", "kafka.port=off"})...)
	s.check(err)
}

func (s clusterScene) admin() *pulsemq.Admin {
	client, err := pulsemq.Connect(s.Context(), s.Brokers())
	s.check(err)
	s.Cleanup(func() { client.Close() })
	return client.Admin()
}

func (s clusterScene) createTopic(name, tiered string) {
	_, err := s.admin().CreateTopic(s.Context(),
		pulsemq.TopicSpec{Name: name, Config: map[string]string{"remote.storage.enable": tiered}})
	s.check(err)
}

func (s clusterScene) await(what string, ok func() bool) {
	s.Helper()
	for deadline := time.Now().Add(3 * time.Minute); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.Fatalf("timed out waiting for %s\n%s", what, s.Said())
		}
	}
}

// hasLogged reports whether a node has logged a text since it last started.
func hasLogged(n *process.Node, text string) bool {
	log, _ := os.ReadFile(n.Log)
	starts := strings.Split(string(log), "\n--- ")
	return strings.Contains(starts[len(starts)-1], text)
}

func (s clusterScene) awaitLog(text string, nodes ...*process.Node) {
	s.Helper()
	for _, n := range nodes {
		s.await(text, func() bool { return hasLogged(n, text) })
	}
}

// awaitUpload makes a change, and waits until a snapshot in a directory has it.
func (s clusterScene) awaitUpload(dir, topic string) {
	s.Helper()
	s.createTopic(topic, "false")
	s.await("a snapshot with "+topic, func() bool {
		files, _ := filepath.Glob(filepath.Join(dir, "*", "metadata", "[0-9]*"))
		return slices.ContainsFunc(files, func(file string) bool {
			snapshot, _ := os.ReadFile(file)
			return strings.Contains(string(snapshot), topic)
		})
	})
}

func TestBrokerKeepsItsBucketWhenItBecomesACluster(t *testing.T) {
	s := newClusterScene(t, 1)
	n := s.Nodes[0]
	own, shared := filepath.Join(n.Data, core.RemoteDir), filepath.Join(t.TempDir(), "shared")
	s.startStandalone(n)
	s.createTopic("plain", "false")
	if _, err := os.Stat(own); err == nil {
		t.Fatal("a broker without a tiered topic has created its bucket")
	}
	s.createTopic("tiered", "true")
	s.awaitLog(logActive, n)
	s.check(n.Terminate())

	if err := s.Start(); err == nil || !hasLogged(n, "a cluster has no default bucket") {
		t.Fatalf("starting without remote.url returned %v", err)
	}
	s.startStandalone(n) // the attempt has changed nothing
	s.check(n.Terminate())

	s.check(os.Rename(own, shared))
	n.Arguments = append(n.Arguments, "--set", "remote.url="+shared)
	s.check(s.Start())
	s.awaitUpload(shared, "in-the-cluster")
	if hasLogged(n, logFenced) || hasLogged(n, logUnavailable) {
		t.Error(s.Said())
	}
}

func TestNodeWithAnotherURLIsNoticedAndFailoversFenceNothing(t *testing.T) {
	right, wrong := t.TempDir(), t.TempDir()
	s := newClusterScene(t, 3, "--set", "remote.url="+right)
	s.check(s.Start())
	s.createTopic("tiered", "true")
	s.awaitLog(logActive, s.Nodes...)

	for i, n := range s.Nodes {
		s.check(n.Kill())
		if i == 0 {
			correct := n.Arguments
			n.Arguments = slices.Concat(process.Small, []string{"--set", "remote.url=" + wrong})
			s.check(s.Start(n))
			s.awaitLog("remote.url is the same on every node", n)
			s.check(n.Terminate())
			n.Arguments = correct
		}
		s.check(s.Start(n))
	}
	s.awaitUpload(right, "after-failovers")
	if entries, _ := os.ReadDir(wrong); len(entries) != 0 {
		t.Errorf("the wrong directory has %v", entries)
	}
	for _, n := range s.Nodes {
		if log, _ := os.ReadFile(n.Log); strings.Contains(string(log), logFenced) {
			t.Fatal(s.Said())
		}
	}
}

func TestOldCopyFencesBothBrokersUntilResumed(t *testing.T) {
	dir := t.TempDir()
	original, old := newClusterScene(t, 1, "--set", "remote.url="+dir), newClusterScene(t, 1, "--set", "remote.url="+dir)
	n := original.Nodes[0]
	original.startStandalone(n)
	original.createTopic("tiered", "true")
	original.awaitLog(logActive, n)
	original.check(n.Terminate())
	original.check(os.CopyFS(old.Nodes[0].Data, os.DirFS(n.Data)))
	original.startStandalone(n)
	original.awaitUpload(dir, "after-the-copy")

	old.startStandalone(old.Nodes[0])
	old.awaitLog(logFenced, old.Nodes[0])
	original.createTopic("causes-a-check", "false")
	original.awaitLog(logFenced, n)
	old.check(old.Nodes[0].Terminate())

	_, err := original.admin().ResumeRemote(t.Context(), "")
	original.check(err)
	original.awaitUpload(dir, "after-the-resume")
}
