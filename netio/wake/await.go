package wake

import (
	"cmp"
	"time"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"
)

// While a loop watches its Waker, a kick only sets a flag, and no system call is made. The loop
// starts watching with Watch or ConsumeAndWatch. Before it returns to gnet, it must call Await until
// that returns false.

// SpinForever makes Await spin until something happens, instead of sleeping.
const SpinForever = time.Duration(1<<63 - 1)

// Watch starts watching. It returns false if a kick is pending, because gnet is about to deliver
// that kick as an event.
func (w *Waker) Watch() bool { return w.state.CompareAndSwap(0, watched) }

// ConsumeAndWatch is like Consume, and also starts watching.
func (w *Waker) ConsumeAndWatch(c gnet.Conn) {
	_, _ = c.Discard(-1)
	w.Clear()
}

// Clear consumes any kick that arrived while the loop was watching. The loop must check for work
// afterward.
func (w *Waker) Clear() { w.state.Store(watched) }

// Await waits for a kick or an event. It spins for at most the given time, and less if recent spins
// found nothing.
//
// It returns true if it has consumed a kick. The loop is then still watching, and must check for
// work. Otherwise, the loop has stopped watching and must return to gnet, which delivers the event
// or kick. Events take precedence, so that a stream of kicks cannot starve the sockets.
func (w *Waker) Await(loop gnet.EventLoop, spin time.Duration) (gotKick bool) {
	began := time.Now()
	if spin != SpinForever {
		w.spin.Limit = cmp.Or(spin, w.spin.Limit)
		spin = min(spin, w.spin.Time())
	}
	for now := began; w.tasks.Load() == 0; now = time.Now() {
		if now.Sub(began) >= spin && w.state.CompareAndSwap(watched, 0) {
			w.lend()
			w.sleep(loop, now)
			w.reclaim()
			w.spin.Parked(time.Since(began))
			return false
		}
		if w.poll(loop, 0) {
			w.spin.Succeeded()
			break
		}
		if w.state.CompareAndSwap(watched|kicked, watched) {
			w.spin.Succeeded()
			return true
		}
		w.yield.Idle(now.UnixNano(), int64(time.Millisecond))
	}
	if w.state.And(^watched)&kicked != 0 {
		w.write()
	}
	return false
}

// AwaitKick is like Await, but it ignores events, never spins, and gives up after the timeout. The
// loop is still watching afterward.
func (w *Waker) AwaitKick(timeout time.Duration) (gotKick bool) {
	if timeout <= 0 || w.tasks.Load() > 0 {
		return false
	}
	w.yield.Idle(time.Now().UnixNano(), int64(timeout))
	if w.state.CompareAndSwap(watched, 0) {
		fd := w.readFD.Load()
		fds := [1]unix.PollFd{{Fd: fd, Events: unix.POLLIN}}
		w.lend()
		pollFor(fds[:], timeout)
		w.reclaim()
		if w.Watch() {
			return false
		}
		var b [1]byte
		for { // the kicking thread may not have written its byte yet
			if _, err := unix.Read(int(fd), b[:]); err != unix.EAGAIN && err != unix.EINTR {
				break
			}
			_, _ = unix.Poll(fds[:], -1)
		}
	}
	w.Clear()
	return true
}

// BeginTask must be called before work is given to gnet itself, such as a new connection or the
// request to stop, and EndTask after that work is done. Await and Wait do not block in between.
// gnet runs tasks only after the current event's callback has returned, so a wait inside it would
// block them.
func (w *Waker) BeginTask() {
	w.tasks.Add(1)
	// End a wait that has already begun. gnet does not signal a new task while it has yet to act on
	// an earlier signal.
	w.Kick()
}

// EndTask reports that a task announced with BeginTask is done.
func (w *Waker) EndTask() { w.tasks.Add(-1) }
