package admin

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

func TestSilentConnectionsGiveWayAndServedOnesDoNot(t *testing.T) {
	port := New(Options{Config: core.AdminConfig{Host: "127.0.0.1"}, Connections: 2,
		Log: slog.New(slog.DiscardHandler)})
	port.server.ReadHeaderTimeout = time.Hour // only the bound closes a connection
	entered, release := make(chan struct{}), make(chan struct{})
	port.ServeAPI(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		entered <- struct{}{}
		<-release
	}))
	if err := port.Start(); err != nil {
		t.Fatal(err)
	}
	defer port.server.Close()
	dial := func() net.Conn {
		c, err := net.Dial("tcp", port.Address().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		return c
	}
	ask := func() net.Conn {
		c := dial()
		_, _ = io.WriteString(c, "GET /api/v1/ HTTP/1.0\r\n\r\n")
		<-entered
		return c
	}
	ends := func(c net.Conn, answer string) {
		t.Helper()
		if got, err := io.ReadAll(c); err != nil || !strings.HasPrefix(string(got), answer) {
			t.Errorf("read %q, %v; want %q and the end", got, err, answer)
		}
	}
	first, silent, second := ask(), dial(), ask()
	ends(silent, "")
	ends(dial(), "")
	close(release)
	ends(first, "HTTP/1.0 200")
	ends(second, "HTTP/1.0 200")
}
