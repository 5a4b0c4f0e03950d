package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/pulsemq/pulsemq/admin"
	"github.com/pulsemq/pulsemq/core"
)

// notifyEvery is how often startup progress is reported to systemd.
const notifyEvery = time.Second

// notifier reports the broker's status to systemd; see sd_notify(3). Without systemd it is a no-op.
type notifier struct {
	socket   string
	watchdog time.Duration // 0 if disabled
}

func newNotifier() notifier {
	microseconds, _ := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64)
	return notifier{os.Getenv("NOTIFY_SOCKET"), time.Duration(microseconds) * time.Microsecond}
}

// send ignores errors, because systemd acts on missing notifications.
func (n notifier) send(state string) {
	if n.socket == "" {
		return
	}
	if c, err := net.Dial("unixgram", n.socket); err == nil {
		_ = c.SetDeadline(time.Now().Add(notifyEvery))
		_, _ = io.WriteString(c, state)
		c.Close()
	}
}

// watch extends systemd's timeout during startup, then pings the watchdog while the broker is
// alive.
func (n notifier) watch(ctx context.Context, progress func() admin.Progress, alive func() error) {
	for pause := notifyEvery; n.socket != ""; {
		switch p := progress(); {
		case !p.Ready:
			n.send(fmt.Sprintf("STATUS=%s, %d of %d partitions\nEXTEND_TIMEOUT_USEC=%d", p.Stage,
				p.PartitionsDone, p.PartitionsTotal, time.Minute.Microseconds()))
		case n.watchdog <= 0:
			return
		case alive() == nil:
			n.send("WATCHDOG=1\nSTATUS=ready")
			pause = n.watchdog / 4
		}
		if !core.Sleep(ctx, pause) {
			return
		}
	}
}
