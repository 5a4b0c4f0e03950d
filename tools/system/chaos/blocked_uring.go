package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"
)

var blockedUring = scenario{
	name: "refused-uring", what: "io_uring refused, as containers and old kernels do: worker threads take over and say so",
	lack: lackLauncher, run: runBlockedUring,
}

// lackLauncher says why a broker cannot be started under limits.
func lackLauncher(*env) error {
	if runtime.GOOS != "linux" {
		return errors.New("limits are set on Linux only")
	}
	return nil
}

// fallbackLine is what the log says when worker threads take over.
const fallbackLine = "io_uring is unavailable; using worker threads for disk I/O, which is slower"

func runBlockedUring(ctx context.Context, s *env) error {
	for _, rejection := range []struct {
		errno syscall.Errno
		who   string
	}{{syscall.EPERM, "a container's profile"}, {syscall.ENOSYS, "a kernel without it"}} {
		if err := blockedUringOnce(ctx, s, rejection.errno); err != nil {
			return fmt.Errorf("refused as by %s (%v): %w", rejection.who, rejection.errno, err)
		}
	}
	return nil
}

func blockedUringOnce(ctx context.Context, s *env, errno syscall.Errno) error {
	limit := fmt.Sprintf("refuse-uring=%d", errno)
	b := newBroker(s, "storage.disk=uring")
	b.data += fmt.Sprint("-", int(errno))
	b.log += fmt.Sprint("-", int(errno))
	b.limits = []string{limit}
	// Who insists on io_uring is told why there is none, and what to choose instead.
	if err := b.start(); err == nil {
		b.end()
		return errors.New("with storage.disk=uring the broker has started")
	}
	if n, err := b.logged("allow io_uring, or choose auto or posix"); err != nil || n == 0 {
		return fmt.Errorf("the log does not say what to do (%v)", err)
	}
	b.sets[len(b.sets)-1] = "storage.disk=auto"
	if err := b.start(); err != nil {
		return err
	}
	defer func() { b.end() }()
	c, err := startWorkload(ctx, b.Address, syncRoles)
	if err != nil {
		return err
	}
	defer c.close()
	for life := range pick(s, 1, 10) {
		if n, err := b.logged(fallbackLine); err != nil || n != life+1 {
			return fmt.Errorf("the log says %d times in %d lives that worker threads take over (%v)",
				n, life+1, err)
		}
		if uring, err := b.Metric("pulsemq_disk_io_uring"); err != nil || uring != 0 {
			return fmt.Errorf("pulsemq_disk_io_uring is %v (%v)", uring, err)
		}
		loadCtx, stop := context.WithCancel(ctx)
		var all sync.WaitGroup
		random := rand.New(rand.NewPCG(s.random.Uint64(), 1))
		all.Go(func() { c.run(loadCtx, random) })
		time.Sleep(time.Duration(200+s.random.IntN(300)) * time.Millisecond)
		err := errors.Join(b.Kill(), b.start())
		stop()
		all.Wait()
		if err != nil {
			return err
		}
		if len(c.rejected) > 0 {
			return fmt.Errorf("messages were rejected permanently: %v", c.rejected)
		}
		if _, err := c.verify(ctx); err != nil {
			return err
		}
	}
	sent, acked := c.counts()
	s.say("%v: %d sent, %d acknowledged through worker threads", strings.ToLower(errno.Error()),
		sent, acked)
	return errors.Join(b.checkHealth(), b.Terminate())
}
