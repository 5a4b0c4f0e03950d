// Package pulsemqtest helps to test programs that use PulseMQ. It starts throwaway brokers, and
// records sent messages for tests that need no broker.
package pulsemqtest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const startTimeout = time.Minute

var small = []string{"broker.shards=1", "broker.reactors=1", "broker.pin-threads=false",
	"kafka.port=off", "memory.limit=256MiB", "storage.journal-size=16MiB",
	"storage.journal-file-size=4MiB"}

// StartBroker starts an empty broker on a free loopback port and returns its address. The broker is
// killed, and its data deleted, when the test ends.
//
// The binary is $PULSEMQ_BIN, or pulsemq on the PATH. Each setting has the form "memory.limit=1GiB".
func StartBroker(t testing.TB, settings ...string) string {
	t.Helper()
	dir := t.TempDir()
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	broker := exec.Command(cmp.Or(os.Getenv("PULSEMQ_BIN"), "pulsemq"), "--listen=127.0.0.1:0",
		"--admin=127.0.0.1:0", "--data-dir="+filepath.Join(dir, "data"))
	for _, setting := range slices.Concat(small, settings) {
		broker.Args = append(broker.Args, "--set="+setting)
	}
	broker.Env = []string{} // the broker would read PULSEMQ_ variables as settings
	broker.Stderr = log
	if err := broker.Start(); err != nil {
		t.Fatalf("%v; put pulsemq on the PATH or set PULSEMQ_BIN", err)
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = broker.Wait()
	}()
	t.Cleanup(func() {
		_ = broker.Process.Kill()
		<-exited
	})
	timeout := time.After(startTimeout)
	for failed := false; ; {
		text, _ := os.ReadFile(log.Name())
		if failed {
			t.Fatalf("the broker did not start: %s", text)
		}
		if address := readyAddress(text); address != "" {
			return address
		}
		select {
		case <-exited:
			failed = true
		case <-timeout:
			failed = true
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// readyAddress returns the address from the log's "ready" line, or "" if there is none yet.
func readyAddress(log []byte) string {
	for line := range bytes.Lines(log) {
		var ready struct{ Address string }
		if bytes.Contains(line, []byte(`"ready"`)) && json.Unmarshal(line, &ready) == nil {
			return ready.Address
		}
	}
	return ""
}

// Connect starts a broker as [StartBroker] does, and returns a client that is closed when the test
// ends.
func Connect(t testing.TB, settings ...string) *pulsemq.Client {
	t.Helper()
	client, err := pulsemq.Connect(t.Context(), StartBroker(t, settings...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}
