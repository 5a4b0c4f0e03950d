package main

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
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

// The topics get the settings that pulsectl mirror would give them.
func TestApplyDecidesWhoCreatesAMissingTopic(t *testing.T) {
	const (
		ordinary = ""
		promoted = " --config mirror=false"
		demoted  = " --config mirror=true"
		mirrored = demoted + " --config mirror.selection="
	)
	for name, c := range map[string]struct {
		orders, legacy string
		code           int // the exit code of apply, and then of diff
		applied        string
	}{
		"one tenant migrates in":         {ordinary, mirrored + "legacy", exitOK, "topic payments: create"},
		"one tenant has migrated":        {promoted, mirrored + "leg*", exitOK, "topic payments: create"},
		"a standby":                      {mirrored + "*", mirrored + "*", exitFindings, "payments stays missing, because it is left to the mirror"},
		"a standby with a local topic":   {ordinary, mirrored + "*y*", exitFindings, "payments stays missing, because it is left to the mirror"},
		"a standby that excludes it":     {mirrored + "!payments", mirrored + "!payments", exitFindings, "payments stays missing, because it is left to the mirror"},
		"a demoted site":                 {demoted, demoted, exitFindings, "payments stays missing, because it is left to the mirror"},
		"mirrors of named topics":        {mirrored + "orders", mirrored + "legacy", exitFindings, "payments stays missing"},
		"a drill or an ongoing demotion": {ordinary, demoted, exitFindings, "payments stays missing"},
		"an ongoing promotion":           {promoted, mirrored + "*", exitFindings, "payments stays missing"},
	} {
		t.Run(name, func(t *testing.T) {
			ctl, file := processtest.Start(t).Ctl, filepath.Join(t.TempDir(), "cluster.yaml")
			processtest.Must(t, os.WriteFile(file, []byte("topics: {orders: {}, legacy: {}, payments: {}}"), 0o666))
			ctl.Run("topic create orders" + c.orders)
			ctl.Run("topic create legacy" + c.legacy)
			if r := ctl.Try("apply -f " + file); r.Code != c.code || !strings.Contains(r.Output+r.Stderr, c.applied) {
				t.Errorf("apply returned %+v, want %q", r, c.applied)
			}
			if topics := ctl.Run("topic list"); strings.Contains(topics, "payments") != strings.HasSuffix(c.applied, "create") {
				t.Errorf("the topics are %s after %q", topics, c.applied)
			}
			if r := ctl.Try("diff -f " + file); r.Code != c.code {
				t.Errorf("diff returned %+v, want the exit code %d", r, c.code)
			}
		})
	}
}
