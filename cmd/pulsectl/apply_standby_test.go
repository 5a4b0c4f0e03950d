package main

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

const standbyFile = `topics:
  orders:
    partitions: 2
    config: {retention.ms: 30d, segment.ms: 1h}
    schedules:
      yearly: {cron: "@yearly", value: report}
  billing.dead: {partitions: 1}
queues:
  emails: {partitions: 1}
groups:
  billing:
    topics: [orders]
    config: {order: key, dead.letter.topic: billing.dead}
`

// One file is applied to a broker and to its standby, before and after the mirror starts and after the promotion.
func TestOneFileServesAPrimaryAndItsStandby(t *testing.T) {
	primary, standby := processtest.Start(t, "kafka.port=0"), processtest.Start(t)
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	processtest.Must(t, os.WriteFile(file, []byte(standbyFile), 0o666))
	expect := func(n *processtest.Node, command string, code int, want string) {
		t.Helper()
		if r := n.Ctl.Try(command + " -f " + file); r.Code != code || !strings.Contains(r.Output+r.Stderr, want) {
			t.Fatalf("%s returned %+v, want the exit code %d and %q", command, r, code, want)
		}
	}
	expect(primary, "apply", exitOK, "topic orders: create")
	primary.Ctl.Run("produce emails", "welcome\n")

	expect(standby, "apply --standby", exitOK, "left to its mirror")

	from := " --scheduled --from kafka://" + primary.Kafka
	mirror := standby.Ctl.Command(strings.Fields("mirror run" + from)...)
	processtest.Must(t, mirror.Start())
	stop := sync.OnceFunc(func() { _, _ = mirror.Process.Kill(), mirror.Wait() })
	defer stop()
	admin := standby.Connect().Admin()
	processtest.Eventually(t, func() error {
		topics, err := admin.ListTopics(t.Context())
		if err != nil {
			return err
		}
		return processtest.Want(len(topics) == 4, "the standby has the topics %v", topics)
	})

	// The mirror doesn't copy segment.ms. A standby with mirrors is recognized without the flag.
	if got := standby.Ctl.Run("apply --prune -f " + file); got != "topic orders: set segment.ms=1h\n" {
		t.Fatalf("apply printed %q on the standby, want only segment.ms", got)
	}
	stop()
	standby.Ctl.Run("mirror promote --execute --quiet-period 0s" + from)
	expect(standby, "apply --standby", exitFailure, "has been promoted")
	expect(standby, "diff --prune", exitOK, "")
	// Every topic now overrides retention.bytes, so only the broker's configuration has its default.
	standby.Ctl.Run("topic alter orders --config retention.bytes=1MiB")
	expect(standby, "diff", exitFindings, "unset retention.bytes (was 1MiB)")
	expect(standby, "apply", exitOK, "unset retention.bytes")
	if got := standby.Ctl.Run("consume emails -g emails --queue -n 1"); got != "welcome\n" {
		t.Fatalf("the promoted queue delivered %q, want its one job", got)
	}
}
