package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// greeting is what a person who has started the broker on a terminal reads instead of the
// line "ready": where it is, and what to try.
type greeting struct {
	clients, admin string // addresses
	kafka          string // that for clients of Kafka; empty when they are not served
	console        bool
	dataDir        string
	journalBytes   core.Size
	pulsectl       string // as it is called from here
}

// newGreeting says how things are called from the folder in which program was started.
func newGreeting(c *core.Config, clients, admin, program string) greeting {
	clients, admin = here(clients), here(admin)
	g := greeting{clients: clients, admin: admin, dataDir: c.Storage.DataDir,
		journalBytes: journalBytes(c), pulsectl: "pulsectl", console: c.Admin.Console}
	if absolute, err := filepath.Abs(g.dataDir); err == nil {
		g.dataDir = absolute
	}
	// A program that was found in PATH has no folder in its name, and its neighbours are there,
	// too.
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

// here is how an address is reached from this machine: a listener on all addresses has none
// that can be dialled.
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

// journalBytes is what the journals of all shards take on the disk, from the first start on.
func journalBytes(c *core.Config) core.Size {
	return core.Size(c.Broker.Shards) * c.Storage.JournalSize
}
