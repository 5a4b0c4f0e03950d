//go:build !poll_opt

package wake

import (
	"context"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"
)

// testLoop is a gnet loop that runs turn after every kick and every event, as a reactor does. It has
// no ticks, so a lost wakeup stops it permanently.
type testLoop struct {
	gnet.BuiltinEventEngine
	*Waker
	spin     time.Duration
	turn     func()
	events   gnet.EventLoop
	socket   int // writing to this causes an event
	received atomic.Int64
	gather   atomic.Int64 // how long events are ignored after each one
}

func (l *testLoop) OnOpen(c gnet.Conn) ([]byte, gnet.Action) {
	l.events = c.EventLoop()
	return nil, gnet.None
}

func (l *testLoop) OnTraffic(c gnet.Conn) gnet.Action {
	if c.Context() == l {
		l.ConsumeAndWatch(c)
	} else {
		n, _ := c.Discard(-1)
		if l.received.Add(int64(n)); !l.Watch() {
			return gnet.None
		}
		l.Clear()
	}
	until := time.Now().Add(time.Duration(l.gather.Load()))
	for l.turn(); l.AwaitKick(time.Until(until)) || l.Await(l.events, l.spin); {
		l.turn()
	}
	return gnet.None
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startLoop(t *testing.T, spin time.Duration, turn func(*testLoop)) *testLoop {
	w, err := New()
	must(t, err)
	l := &testLoop{Waker: w, spin: spin}
	l.turn = func() { turn(l) }
	w.AllowInline(func() bool { l.turn(); return true })
	client, err := gnet.NewClient(l)
	must(t, err)
	must(t, client.Start())
	must(t, w.Enroll(client, l))
	other, err := New() // only for its socket pair
	must(t, err)
	_, err = client.Enroll(other.peer.(*net.UnixConn))
	must(t, err)
	l.socket = int(other.file.Fd())
	t.Cleanup(func() {
		w.BeginTask()
		must(t, client.Stop())
		w.Close()
		other.Close()
		w.Kick() // shards outlive the loop
	})
	return l
}

func (l *testLoop) send(t *testing.T) {
	if _, err := unix.Write(l.socket, []byte{1}); err != nil {
		t.Error(err)
	}
}

func waitFor(t *testing.T, what string, done func() bool) {
	for start := time.Now(); !done(); runtime.Gosched() {
		if time.Since(start) > time.Minute {
			t.Errorf("timed out waiting for %s", what)
			return
		} else if time.Since(start) > 100*time.Microsecond {
			time.Sleep(time.Microsecond)
		}
	}
}

// Each sender waits until the loop has seen its work, so that its next kick races with the loop's
// going to sleep or returning to gnet.
func TestNoKickIsLost(t *testing.T) {
	for _, c := range []struct {
		spin, gather time.Duration
		senders      int
	}{{0, 0, 1}, {0, 0, 3}, {20 * time.Microsecond, 0, 1}, {20 * time.Microsecond, 0, 3},
		{0, time.Millisecond, 1}, {0, time.Millisecond, 3}} {
		var published, seen atomic.Int64
		l := startLoop(t, c.spin, func(*testLoop) { seen.Store(published.Load()) })
		l.gather.Store(int64(c.gather))
		var senders sync.WaitGroup
		for range c.senders {
			senders.Go(func() {
				for i, end := 0, time.Now().Add(150*time.Millisecond); time.Now().Before(end); i++ {
					if i%3 == 0 {
						l.send(t)
					}
					n := published.Add(1)
					l.Kick()
					waitFor(t, "the turn after a kick", func() bool { return seen.Load() >= n })
				}
			})
		}
		senders.Wait()
	}
}

func TestKickDoesNotWriteWhileTheLoopIsAwake(t *testing.T) {
	var turns atomic.Int64
	l := startLoop(t, SpinForever, func(*testLoop) { turns.Add(1) })
	for n := range int64(20) {
		l.Kick()
		waitFor(t, "a turn", func() bool { return turns.Load() > n })
	}
	if l.Writes() != 1 {
		t.Errorf("%d kicks wrote to the socket, want only the first", l.Writes())
	}
}

func TestKicksStarveNeitherSocketsNorTasks(t *testing.T) {
	l := startLoop(t, 0, func(l *testLoop) { l.Kick() })
	l.Kick()
	for n := range int64(5) {
		l.send(t)
		waitFor(t, "a socket event", func() bool { return l.received.Load() > n })
	}
	runTask(t, l)
}

// gnet notices the task and the kick together, and runs the task after the kick's event.
func TestLoopDoesNotSleepBeforeATask(t *testing.T) {
	l := startLoop(t, 0, func(*testLoop) {})
	var ran atomic.Bool
	l.BeginTask()
	defer l.EndTask()
	must(t, l.events.Execute(context.Background(), gnet.RunnableFunc(func(ctx context.Context) error {
		l.Kick()
		// gnet takes at most 256 tasks at a time, and leaves the rest for its next batch of events.
		for range 2000 {
			_ = l.events.Execute(ctx, gnet.RunnableFunc(func(context.Context) error { return nil }))
		}
		return l.events.Execute(ctx, gnet.RunnableFunc(func(context.Context) error {
			ran.Store(true)
			return nil
		}))
	})))
	waitFor(t, "the last task", ran.Load)
}

// gnet's signal for a task can arrive after that task has run. The loop may then go to sleep before
// gnet has acted on the signal, and gnet does not signal the next task.
func TestTaskWakesALoopThatSleepsOnAStaleSignal(t *testing.T) {
	var turns atomic.Int64
	l := startLoop(t, 0, func(*testLoop) { turns.Add(1) })
	must(t, l.events.Execute(context.Background(), gnet.RunnableFunc(func(ctx context.Context) error {
		l.Kick()
		for range 2000 { // gnet leaves some of these for later, and signals itself
			_ = l.events.Execute(ctx, gnet.RunnableFunc(func(context.Context) error { return nil }))
		}
		return nil
	})))
	waitFor(t, "the loop to sleep", func() bool { return turns.Load() > 0 && l.state.Load() == 0 })
	if runTask(t, l); t.Failed() {
		l.Kick() // lets the loop stop
	}
}

func runTask(t *testing.T, l *testLoop) {
	var ran atomic.Bool
	l.BeginTask()
	defer l.EndTask()
	must(t, l.events.Execute(context.Background(), gnet.RunnableFunc(func(context.Context) error {
		ran.Store(true)
		return nil
	})))
	waitFor(t, "a task", ran.Load)
}
