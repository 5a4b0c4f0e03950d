package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// roundsDefault is short, so that it can run with every other test; PULSEMQ_CHAOS_ROUNDS is for
// longer runs.
const roundsDefault = 2

func TestMain(m *testing.M) {
	launched(os.Args) // a scenario starts brokers through the program that it is part of
	os.Exit(m.Run())
}

// buildForgetful builds the file system that loses unsynced writes, next to the other programs.
var buildForgetful = sync.OnceValues(func() (string, error) {
	dir, err := process.Programs()
	if err != nil {
		return "", err
	}
	program := filepath.Join(dir, "forgetful")
	if out, err := exec.Command("go", "build", "-C", "forgetful", "-o", program,
		".").CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build tools/system/chaos/forgetful: %w\n%s", err, out)
	}
	return program, nil
})

// testEnv returns an env for the short form. Its seed is fixed; make chaos draws new ones.
func testEnv(t *testing.T) *env {
	t.Helper()
	s := &env{program: processtest.Broker(t), dir: t.TempDir(), seed: 1,
		rounds: roundsDefault, say: t.Logf}
	var err error
	if s.forgetful, err = buildForgetful(); err != nil {
		t.Logf("there is no disk that forgets: %v", err)
	}
	if text := os.Getenv("PULSEMQ_CHAOS_ROUNDS"); text != "" {
		if s.rounds, err = strconv.Atoi(text); err != nil || s.rounds < 1 {
			t.Fatalf("PULSEMQ_CHAOS_ROUNDS is %q; want a number of rounds", text)
		}
	}
	s.long = os.Getenv("PULSEMQ_CHAOS_LONG") == "1"
	return s
}

// runShort plays a scenario's short form, or its long one with PULSEMQ_CHAOS_LONG=1.
func runShort(t *testing.T, name string) {
	t.Helper()
	chosen, err := choose([]string{name})
	if err != nil {
		t.Fatal(err)
	}
	t.Parallel() // most of what a scenario takes is waiting
	s := testEnv(t)
	if why := chosen[0].lack(s); why != nil {
		t.Skip(why)
	}
	t.Logf("seed %d", s.seed)
	if err := runOne(context.Background(), chosen[0], *s); err != nil {
		logs, _ := filepath.Glob(filepath.Join(s.dir, name, "*.log"))
		for _, file := range logs {
			log, _ := os.ReadFile(file)
			t.Logf("%s ends with\n%s", filepath.Base(file), log[max(0, len(log)-8<<10):])
		}
		t.Fatal(err)
	}
}

// What is acknowledged survives the end of the process, however it ends.
func TestBrokerKilledUnderLoad(t *testing.T) { runShort(t, "rounds") }

// A disk that fails, in whatever way: what is acknowledged is kept, what failed is named.
func TestDiskFailsUnderLoad(t *testing.T) { runShort(t, "disk") }

// What is acknowledged with durability sync survives the loss of power. A kill proves nothing of
// this: the caches of the system survive it.
func TestPowerLostUnderLoad(t *testing.T) { runShort(t, "power") }

// An acknowledgement that a client has read is kept, however soon afterwards the broker is killed.
func TestKilledAtTheAcknowledgement(t *testing.T) { runShort(t, "acked-kill") }

// SIGTERM under load: what is under way is answered, clients are told, the exit is clean and in
// time.
func TestTerminatedUnderLoad(t *testing.T) { runShort(t, "terminate") }

// A broker that stood still acknowledges nothing stale, and its clients go on.
func TestPausedUnderLoad(t *testing.T) { runShort(t, "pause") }

// On a disk without one free block producers are rejected and everything else works, also after a
// kill and after an exit.
func TestFullDiskUnderLoad(t *testing.T) { runShort(t, "full-disk") }

// Where io_uring is rejected, worker threads take over, say so, and keep the same promises.
func TestUringIsBlocked(t *testing.T) { runShort(t, "refused-uring") }

// Without file descriptors and above the limit of connections, who is there is served and who comes
// is rejected.
func TestFewDescriptors(t *testing.T) { runShort(t, "descriptors") }

// A limit on the size of files makes segments smaller, and costs nothing that was acknowledged.
func TestFileSizeLimit(t *testing.T) { runShort(t, "file-size") }

// With little memory, heavy load is rejected; the broker stays within its limit and serves again
// when the load ends.
func TestLittleMemory(t *testing.T) { runShort(t, "memory") }

// A start with many partitions is alive at once and ready later, and kills in the middle of it lose
// nothing.
func TestKilledWhileStarting(t *testing.T) { runShort(t, "restart") }

// The same on a full disk.
func TestKilledWhileStartingOnAFullDisk(t *testing.T) { runShort(t, "restart-full") }

// Rolling segments, creating and deleting topics over and over leaves nothing open and nothing in
// memory.
func TestSteadyLoad(t *testing.T) { runShort(t, "steady") }

// What a queue group was told is acked never comes again, however often the broker is killed, and
// what nobody acks is one dead letter.
func TestQueueGroupOfAKilledBroker(t *testing.T) { runShort(t, "queue") }

// Three nodes in network namespaces: one is killed, stopped or cut off, and clients go on without a
// loss, a double or a stale answer.
func TestClusterUnderLoad(t *testing.T) { runShort(t, "cluster") }

// All nodes lose power at once, and any two have all that was acknowledged. One whose disk stands
// still gives up its leaders.
func TestClusterLosesPower(t *testing.T) { runShort(t, "cluster-disk") }

// Two builds serve side by side, and the older one can come back until the level is finalized.
func TestRollingUpgrade(t *testing.T) { runShort(t, "cluster-upgrade") }
