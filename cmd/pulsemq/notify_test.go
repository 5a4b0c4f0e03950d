package main

import (
	"bytes"
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

func TestNotifiesSystemdOfStartupLivenessAndShutdown(t *testing.T) {
	t.Chdir(t.TempDir()) // a socket's path is short
	systemd, err := net.ListenPacket("unixgram", "notify")
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", "notify")
	t.Setenv("WATCHDOG_USEC", "400000")
	ctx, stop := context.WithCancel(t.Context())
	root := newCommand(run)
	root.SetContext(ctx)
	root.SetErr(t.Output())
	var broker sync.WaitGroup
	defer broker.Wait()
	defer stop()
	broker.Go(func() {
		execute(root, append([]string{"--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0",
			"--set", "kafka.port=off"}, process.Small...))
	})
	_ = systemd.SetDeadline(time.Now().Add(time.Minute))
	for _, state := range []string{"READY=1", "WATCHDOG=1", "STOPPING=1"} {
		if state == "STOPPING=1" {
			stop()
		}
		for heard, n := make([]byte, 1024), 0; !bytes.Contains(heard[:n], []byte(state)); {
			if n, _, err = systemd.ReadFrom(heard); err != nil {
				t.Fatalf("no %s: %v", state, err)
			}
		}
	}
}
