package pulsemqtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	startTimeout = time.Minute
	pollInterval = 20 * time.Millisecond
)

var small = []string{"broker.shards=1", "broker.reactors=1", "broker.pin-threads=false",
	"kafka.port=off", "memory.limit=256MiB", "storage.journal-size=16MiB",
	"storage.journal-file-size=4MiB", "topics.queue-backoff=0s"}

// node is one broker process. It keeps its address and data across restarts.
type node struct {
	program, dataDir      string
	settings              []string
	address, adminAddress string

	process *os.Process // nil before the first start
	exited  chan struct{}
}

func newNodes(program, dir string, count int, settings []string) ([]*node, error) {
	nodes := make([]*node, count)
	for i := range nodes {
		nodes[i] = &node{program: program, dataDir: filepath.Join(dir, strconv.Itoa(i+1)),
			settings: settings, address: "127.0.0.1:0"}
	}
	if count == 1 {
		return nodes, nil
	}
	addresses, err := freeAddresses(2 * count)
	if err != nil {
		return nil, err
	}
	seeds := addresses[count:]
	for i, n := range nodes {
		n.address = addresses[i]
		n.settings = append([]string{fmt.Sprint("broker.node-id=", i+1), "cluster.listen=" + seeds[i],
			"cluster.seeds=" + strings.Join(seeds, ","), fmt.Sprint("replication.factor=", min(3, count))},
			settings...)
	}
	return nodes, nil
}

// freeAddresses picks ports below the ephemeral range, where an outgoing connection can't take them.
func freeAddresses(count int) (addresses []string, _ error) {
	for len(addresses) < count {
		listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", 10_000+rand.IntN(22_000)))
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err != nil {
			return nil, err
		}
		defer listener.Close() // until then, the port can't be picked twice
		addresses = append(addresses, listener.Addr().String())
	}
	return addresses, nil
}

func (n *node) logFile() string { return n.dataDir + ".log" }

func (n *node) start() error {
	log, err := os.Create(n.logFile())
	if err != nil {
		return err
	}
	defer log.Close()
	broker := exec.Command(n.program, "--listen="+n.address, "--admin=127.0.0.1:0", "--data-dir="+n.dataDir)
	for _, setting := range slices.Concat(small, n.settings) {
		broker.Args = append(broker.Args, "--set="+setting)
	}
	broker.Env = []string{} // the broker would read PULSEMQ_ variables as settings
	broker.Stderr = log
	if err := broker.Start(); err != nil {
		return fmt.Errorf("%w; set PULSEMQ_BIN or Options.Program to a pulsemq binary", err)
	}
	n.process, n.exited = broker.Process, make(chan struct{})
	go func() {
		defer close(n.exited)
		_ = broker.Wait() // the log says why it has exited
	}()
	return nil
}

// waitUntilReady reads the node's addresses from the "ready" line of its log.
func (n *node) waitUntilReady() error {
	timeout := time.After(startTimeout)
	for failed := false; ; {
		log, err := os.ReadFile(n.logFile())
		if err != nil {
			return err
		}
		if failed {
			return fmt.Errorf("the broker did not start: %s", log)
		}
		for line := range bytes.Lines(log) {
			var ready struct{ Address, Admin string }
			if bytes.Contains(line, []byte(`"ready"`)) && json.Unmarshal(line, &ready) == nil {
				n.address, n.adminAddress = ready.Address, ready.Admin
				return nil
			}
		}
		select {
		case <-n.exited:
			failed = true
		case <-timeout:
			failed = true
		case <-time.After(pollInterval):
		}
	}
}

func (n *node) kill() {
	if n.process != nil {
		_ = n.process.Kill() // it may have exited already
		<-n.exited
	}
}
