// Package processtest gives tests real PulseMQ programs. A test that asks for one is skipped under
// -short. make test-process runs every package whose tests import this one.
package processtest

import (
	"path/filepath"
	"testing"

	"github.com/pulsemq/pulsemq/tools/process"
)

// Programs returns the directory that holds pulsemq, pulsectl and pulsebench.
func Programs(t testing.TB) string {
	t.Helper()
	return find(t, process.Programs)
}

// Broker returns the path of the pulsemq program.
func Broker(t testing.TB) string {
	t.Helper()
	return find(t, process.Broker)
}

func find(t testing.TB, path func() (string, error)) string {
	t.Helper()
	if testing.Short() {
		t.Skip("it starts real programs; make test-process runs it")
	}
	found, err := path()
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// Start starts a small broker on free ports with an empty data directory, and kills it when the
// test ends. Each setting has the form key=value.
func Start(t testing.TB, settings ...string) *process.Process {
	t.Helper()
	program, dir := Broker(t), t.TempDir()
	arguments := append([]string{"--data-dir", filepath.Join(dir, "data"), "--listen",
		"127.0.0.1:0", "--admin", "127.0.0.1:0"}, process.Small...)
	for _, setting := range append([]string{"kafka.port=off"}, settings...) {
		arguments = append(arguments, "--set", setting)
	}
	p, err := process.Start(program, filepath.Join(dir, "log"), arguments...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Destroy)
	return p
}

// StartCluster starts a cluster of small brokers, and kills them when the test ends. It returns
// when the cluster can survive the loss of a node.
func StartCluster(t testing.TB, nodes int) *process.Cluster {
	t.Helper()
	c, err := process.NewCluster(Broker(t), t.TempDir(), nodes, process.Small...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Destroy)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	return c
}
