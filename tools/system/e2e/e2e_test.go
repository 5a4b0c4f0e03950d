package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// messages returns 100 values in sorted order.
func messages(prefix string) (values []string) {
	for i := range 100 {
		values = append(values, fmt.Sprintf("%s-%03d", prefix, i))
	}
	return values
}

// wantLines checks the lines that a command prints, in any order.
func wantLines(t *testing.T, ctl processtest.CLI, command string, want []string) {
	t.Helper()
	if got := slices.Sorted(strings.FieldsSeq(ctl.Run(command))); !slices.Equal(got, want) {
		t.Fatalf("%s: got %q, want %q", command, got, want)
	}
}

func TestBrokerKeepsMessagesAndOffsetsThroughACrash(t *testing.T) {
	t.Parallel()
	before, after := messages("a"), messages("b")
	groups := []string{"consume orders -n 100 -g billing", "consume orders -n 100 -g mailer --queue"}

	b := processtest.Start(t, "kafka.port=0")
	b.Ctl.Run("topic create orders --partitions 4")
	b.Ctl.Run("produce orders", before...)
	for _, command := range groups {
		wantLines(t, b.Ctl, command, before)
	}
	b.Crash()

	b.Start()
	b.Ctl.Run("produce orders", after...)
	wantLines(t, b.Ctl, "consume orders", slices.Concat(before, after))
	for _, command := range groups {
		wantLines(t, b.Ctl, command, after)
	}
	b.Stop()
}

func TestClusterKeepsMessagesWhenANodeIsKilled(t *testing.T) {
	t.Parallel()
	c := processtest.StartCluster(t, 3)
	before, after := messages("a"), messages("b")
	c.Ctl.Run("topic create orders --partitions 6 --replicas 3")
	c.Ctl.Run("produce orders", before...)
	// Node 1 has bootstrapped the cluster. It is the controller and leads some partitions.
	c.Nodes[0].Crash()
	c.Ctl.Run("produce orders", after...)
	wantLines(t, c.Ctl, "consume orders", slices.Concat(before, after))
}
