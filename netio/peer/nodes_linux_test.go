package peer

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestLinkThreadsAreNamedAndPinned(t *testing.T) {
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		t.Fatal(err)
	}
	cpu := 0
	for !allowed.IsSet(cpu) {
		cpu++
	}
	for _, c := range []struct {
		threads int
		cpus    []int
		named   bool
	}{{1, nil, false}, {1, []int{cpu}, true}, {2, nil, true}} {
		done := make(chan struct{})
		go func() {
			defer close(done)
			ownLinkThread(&NodesOptions{CPUs: c.cpus,
				Mail: &mail.Nodes{LinkThreads: make([]mail.Kicker, c.threads)}}, 0)
			name, _ := os.ReadFile("/proc/thread-self/comm")
			// The main thread keeps the name of the process.
			if (string(name) == "replication-0\n") != c.named && unix.Gettid() != unix.Getpid() {
				t.Errorf("%+v: the thread is named %q", c, name)
			}
			var set unix.CPUSet
			if err := unix.SchedGetaffinity(0, &set); c.cpus != nil && (set.Count() != 1 || !set.IsSet(cpu)) {
				t.Errorf("%+v: the thread may use %d CPUs (%v)", c, set.Count(), err)
			}
		}()
		<-done
	}
}
