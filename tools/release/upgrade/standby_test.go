package upgrade

import (
	"cmp"
	"strings"
	"sync"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A queue moves by mirror and by backup, while the source, the destination or pulsectl is of the previous release.
func TestQueuesMoveBetweenReleases(t *testing.T) {
	t.Parallel()
	old, current := previousRelease(t), currentRelease(t)
	t.Run("source", func(t *testing.T) { moveQueue(t, old, current, current, current) })
	t.Run("destination", func(t *testing.T) { moveQueue(t, current, old, old, current) })
	t.Run("unfinalized", func(t *testing.T) { moveQueue(t, current, old, current, current) })
	t.Run("pulsectl", func(t *testing.T) { moveQueue(t, current, current, current, old) })
}

// moveQueue copies a queue to a destination whose data directory was created by another release.
func moveQueue(t *testing.T, from, created, to, tool release) {
	source, destination := &fixture{t, processtest.NewNode(t, "kafka.port=0")}, &fixture{t, processtest.NewNode(t)}
	source.with(from).Start()
	destination.with(created).Start()
	destination.Stop()
	destination.with(to).Start()
	source.ctl(from, "topic create jobs --partitions 1")
	source.ctl(from, "produce jobs", numbers(0, 10))
	source.ctl(from, "produce jobs --delay 1h", "later\n")
	source.ctl(from, "consume jobs -g workers --queue -n 4")
	wantRest := func() {
		t.Helper()
		if got := destination.ctl(to, "consume jobs -g workers --queue -n 6"); got != numbers(4, 10) {
			t.Fatalf("the jobs %q ran, want 4 to 9", got)
		}
		destination.ctl(to, "topic delete jobs")
	}

	flag := " --scheduled --from kafka://" + source.Kafka
	cli := processtest.CLI{T: t, Program: tool.dir + "/pulsectl", Flags: destination.Ctl.Flags}
	mirror := cli.Command(strings.Fields("mirror run" + flag)...)
	must(0, mirror.Start())
	stop := sync.OnceFunc(func() { _, _ = mirror.Process.Kill(), mirror.Wait() })
	defer stop()
	admin := destination.Connect().Admin()
	processtest.Eventually(t, func() error {
		offsets, err := admin.GroupOffsets(t.Context(), "workers")
		return cmp.Or(err, processtest.Want(len(offsets) == 1 && offsets[0].Committed == 4, "the group has the offsets %+v", offsets))
	})
	stop()
	cli.Run("mirror promote --execute --quiet-period 0s" + flag)
	wantRest()

	dir := t.TempDir()
	source.ctl(from, "backup "+dir)
	cli.Run("restore " + dir)
	wantRest()
}
