package load

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// preciseTimer is a timerfd in the runtime's poller. Go's own timers fire up to a millisecond late
// in an idle program, and that delay would be measured as the broker's. Unlike a sleep in a system
// call, waiting for the timerfd occupies neither a thread nor a P.
type preciseTimer struct {
	fd          int
	file        *os.File
	expirations [8]byte
}

func newTimer() (timer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create a timer for --rate: %w", err)
	}
	return &preciseTimer{fd: fd, file: os.NewFile(uintptr(fd), "timer")}, nil
}

func (t *preciseTimer) sleep(d time.Duration) error {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(d, 1)))} // 0 would disarm it
	if err := unix.TimerfdSettime(t.fd, 0, &spec, nil); err != nil {
		return fmt.Errorf("set the timer for --rate: %w", err)
	}
	_, err := t.file.Read(t.expirations[:])
	return err
}

func (t *preciseTimer) close() { t.file.Close() }
