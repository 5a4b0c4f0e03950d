package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// greeting replaces the "ready" log line on a terminal. It shows addresses and commands to try.
type greeting struct {
	clients, admin string // addresses
	kafka          string // Kafka address; empty if that listener is off
	console        bool
	dataDir        string
	journalBytes   core.Size // of all shards
	pulsectl       string    // as it is called from here
}

// newGreeting builds a greeting whose commands work from the current directory.
func newGreeting(c *core.Config, clients, admin, program string) greeting {
	clients, admin = here(clients), here(admin)
	g := greeting{clients: clients, admin: admin, dataDir: c.Storage.DataDir,
		journalBytes: core.Size(c.Broker.Shards) * c.Storage.JournalSize, pulsectl: "pulsectl", console: c.Admin.Console}
	if absolute, err := filepath.Abs(g.dataDir); err == nil {
		g.dataDir = absolute
	}
	// A program found in PATH has no directory in its name. Its sibling programs are in PATH too.
	if beside := filepath.Join(filepath.Dir(program), g.pulsectl); strings.ContainsRune(program,
		filepath.Separator) {
		if _, err := os.Stat(beside); err == nil {
			g.pulsectl = beside
		}
	}
	if c.TLS.Enabled() {
		clients = "mqs://" + clients
	}
	if clients != "127.0.0.1:9090" {
		g.pulsectl += " --brokers " + clients
	}
	return g
}

// here returns an address that can be dialed locally, which a wildcard address cannot.
func here(address string) string {
	host, port, err := net.SplitHostPort(address)
	if ip := net.ParseIP(host); err == nil && ip != nil && ip.IsUnspecified() {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return address
}

func (g greeting) String() string {
	more := ""
	if g.console {
		more = "\n  console   http://" + g.admin + "/"
	}
	if g.kafka != "" {
		more += "\n  kafka     " + g.kafka
	}
	return fmt.Sprintf(`
PulseMQ %s is listening on %s

  data      %s (the journal uses %v)
  metrics   http://%s/metrics%[7]s

Try it in another terminal:

  %[6]s topic create hello
  echo "hello, world" | %[6]s produce hello
  %[6]s consume hello --from start -n 1

Press Ctrl-C to stop.

`, core.Version, g.clients, g.dataDir, g.journalBytes, g.admin, g.pulsectl, more)
}
