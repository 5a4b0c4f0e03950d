package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/process"
)

const (
	shards = 3

	// backgroundInterval is how often a broker runs retention and compaction.
	backgroundInterval = 250 * time.Millisecond
)

// A broker is a data directory and the process that runs on it.
type broker struct {
	*process.Process
	programs  string // the directory of pulsemq and pulsectl
	data      string
	arguments []string
	previous  bool  // it runs the previous release, or is still at its feature level
	gate      *gate // nil unless it is backed up

	ctx    context.Context // ends when the broker is killed
	cancel func()
}

// newBroker returns a broker that has not started yet.
func (b *batch) newBroker(name string, settings ...string) *broker {
	n := &broker{programs: b.programs, data: filepath.Join(b.dir, name)}
	n.arguments = slices.Concat(process.Small, b.bucket.Arguments(), process.Set("storage.data-dir="+n.data,
		fmt.Sprint("broker.shards=", shards), "memory.limit=2GiB", "broker.optimize-for=cpu", "kafka.port=0",
		"admin.sample-interval=5s",
		fmt.Sprint("storage.retention-interval=", backgroundInterval), fmt.Sprint("storage.compaction-interval=", backgroundInterval)),
		process.Set(settings...))
	b.brokers = append(b.brokers, n)
	return n
}

func (b *batch) start(n *broker) *broker {
	n.ctx, n.cancel = context.WithCancel(b.ctx)
	n.Process = must(process.Start(filepath.Join(n.programs, "pulsemq"), n.data+".log",
		append([]string{"--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0"}, n.arguments...)...))
	return n
}

// kill crashes the broker, and interrupts its applications.
func (n *broker) kill() {
	check(n.Halt()) // it must not see the applications disconnect
	n.cancel()
	n.Destroy()
}

// connect returns a client that doesn't go through the gate.
func (n *broker) connect() *pulsemq.Client {
	address := n.Address
	return must(pulsemq.Connect(n.ctx, address, pulsemq.ClientRequestTimeout(patience), pulsemq.ClientDialTimeout(patience),
		pulsemq.ClientLogger(slog.New(slog.DiscardHandler)),
		pulsemq.ClientDial(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		})))
}

func (b *batch) command(program string, arguments ...string) *exec.Cmd {
	command := exec.CommandContext(b.ctx, filepath.Join(b.programs, program), arguments...)
	command.Env, command.Dir = process.Environment(), b.dir
	return command
}

func (b *batch) pulsectl(address, line string) *exec.Cmd {
	return b.command("pulsectl", append([]string{"--brokers", address, "--timeout", "5m"}, strings.Fields(line)...)...)
}

// succeed runs a command that must succeed, and returns its standard error.
func succeed(what string, command *exec.Cmd) string {
	var stderr strings.Builder
	command.Stderr = &stderr
	if err := command.Run(); err != nil {
		lines := strings.Split(strings.TrimSpace(stderr.String()), "\n")
		fail(what+" failed", "%v: %s", err, lines[len(lines)-1])
	}
	return stderr.String()
}
