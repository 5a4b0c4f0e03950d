package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// pulsectl runs a command and returns the lines of its output, sorted.
func pulsectl(t *testing.T, brokers string, input []string, command string) []string {
	t.Helper()
	var stderr strings.Builder
	program := filepath.Join(processtest.Programs(t), "pulsectl")
	// If a message is lost, consume -n waits forever.
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, program,
		append([]string{"--brokers", brokers, "--timeout", "2m"}, strings.Fields(command)...)...)
	c.Stdin, c.Stderr = strings.NewReader(strings.Join(input, "\n")), &stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("pulsectl %s: %v\n%s", command, err, &stderr)
	}
	return slices.Sorted(strings.FieldsSeq(string(out)))
}

// messages returns 100 values in sorted order.
func messages(prefix string) (values []string) {
	for i := range 100 {
		values = append(values, fmt.Sprintf("%s-%03d", prefix, i))
	}
	return values
}

func wantLines(t *testing.T, what string, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("%s: got %q, want %q", what, got, want)
	}
}

func TestBrokerKeepsMessagesAndOffsetsThroughACrash(t *testing.T) {
	program, dir := processtest.Broker(t), t.TempDir()
	start := func() *process.Process {
		p, err := process.Start(program, filepath.Join(dir, "log"), append([]string{
			"--data-dir", filepath.Join(dir, "data"), "--listen", "127.0.0.1:0",
			"--admin", "127.0.0.1:0", "--set", "kafka.port=0"}, process.Small...)...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Destroy)
		return p
	}
	before, after := messages("a"), messages("b")
	groups := []string{"consume orders -n 100 -g billing", "consume orders -n 100 -g mailer --queue"}

	b := start()
	pulsectl(t, b.Address, nil, "topic create orders --partitions 4")
	pulsectl(t, b.Address, before, "produce orders")
	for _, command := range groups {
		wantLines(t, command, pulsectl(t, b.Address, nil, command), before)
	}
	if err := b.Kill(); err != nil {
		t.Fatal(err)
	}

	b = start()
	pulsectl(t, b.Address, after, "produce orders")
	wantLines(t, "the topic", pulsectl(t, b.Address, nil, "consume orders"),
		slices.Concat(before, after))
	for _, command := range groups {
		wantLines(t, command, pulsectl(t, b.Address, nil, command), after)
	}
	if err := b.Terminate(); err != nil {
		t.Fatal(err)
	}
}

func TestClusterKeepsMessagesWhenANodeIsKilled(t *testing.T) {
	c := processtest.StartCluster(t, 3)
	before, after := messages("a"), messages("b")
	pulsectl(t, c.Brokers(), nil, "topic create orders --partitions 6 --replicas 3")
	pulsectl(t, c.Brokers(), before, "produce orders")
	// Node 1 has bootstrapped the cluster. It is the controller and leads some partitions.
	if err := c.Nodes[0].Kill(); err != nil {
		t.Fatal(err)
	}
	pulsectl(t, c.Brokers(), after, "produce orders")
	wantLines(t, "the topic", pulsectl(t, c.Brokers(), nil, "consume orders"),
		slices.Concat(before, after))
}
