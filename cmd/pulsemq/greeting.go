package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// greeting replaces the "ready" log line on a terminal. It shows addresses, and commands that work from the current
// directory. The Kafka address is empty if that listener is off.
func greeting(c *core.Config, clients, admin, kafka, program string) string {
	clients, admin = here(clients), here(admin)
	dataDir := c.Storage.DataDir
	if absolute, err := filepath.Abs(dataDir); err == nil {
		dataDir = absolute
	}
	pulsectl, brokers := "pulsectl", clients
	// A program found in PATH has no directory in its name. Its sibling programs are in PATH too.
	if strings.ContainsRune(program, filepath.Separator) {
		beside := filepath.Join(filepath.Dir(program), pulsectl)
		if _, err := os.Stat(beside); err == nil {
			pulsectl = beside
		}
	}
	if c.TLS.Enabled() {
		brokers = "mqs://" + brokers
	}
	if brokers != "127.0.0.1:9090" {
		pulsectl += " --brokers " + brokers
	}
	more := ""
	if c.Admin.Console {
		more = "\n  console   http://" + admin + "/"
	}
	if kafka != "" {
		more += "\n  kafka     " + here(kafka)
	}
	return fmt.Sprintf(`
PulseMQ %s is listening on %s

  data      %s (the journal uses %v)
  memory    up to %[8]v (memory.limit)
  metrics   http://%[5]s/metrics%[7]s

Try it in another terminal:

  %[6]s topic create hello
  echo "hello, world" | %[6]s produce hello
  %[6]s consume hello --from start -n 1

Press Ctrl-C to stop.

`, core.Version, clients, dataDir, core.Size(c.Broker.Shards)*c.Storage.JournalSize, admin, pulsectl, more, c.Memory.Limit)
}

// here returns an address that can be dialed locally, which a wildcard address cannot.
func here(address string) string {
	host, port, err := net.SplitHostPort(address)
	if ip := net.ParseIP(host); err == nil && ip != nil && ip.IsUnspecified() {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return address
}
