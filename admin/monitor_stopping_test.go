package admin

import (
	"context"
	"testing"
	"time"
)

func TestTheStatusSaysThatTheNodeIsShuttingDown(t *testing.T) {
	n := newLoadedNode(1)
	if n.run(0).Stopping {
		t.Fatal("a running node says that it is shutting down")
	}
	n.Config.Admin.SampleInterval = time.Hour
	ctx, shutDown := context.WithCancel(t.Context())
	shutDown()
	if n.Run(ctx, n.MonitorSources); !n.status().Stopping {
		t.Error("the status doesn't say that the node is shutting down")
	}
}
