package netio

import (
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// A host name may resolve to addresses that this machine does not have. One usable address is
// enough.
func TestListenNeedsOnlyOneUsableAddress(t *testing.T) {
	const absent = "192.0.2.1" // for documentation only
	listen := func(port int, hosts ...string) error {
		l := Listener{Port: port, Settings: "(network.host, network.port)",
			Flag: "--listen HOST:PORT"}
		sockets, err := l.listenAll(hosts, slog.New(slog.DiscardHandler))
		if err == nil && len(sockets) != 1 {
			t.Errorf("%v: %d sockets", hosts, len(sockets))
		}
		closeAll(sockets)
		return err
	}
	if err := listen(0, absent, "127.0.0.1"); err != nil {
		t.Error(err)
	}
	if err := listen(0, absent); !errors.Is(err, unix.EADDRNOTAVAIL) {
		t.Errorf("without any address: %v", err)
	}
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	taken := other.Addr().(*net.TCPAddr).Port
	if err := listen(taken, absent, "127.0.0.1"); !errors.Is(err, unix.EADDRINUSE) ||
		!strings.Contains(err.Error(), "choose another address with --listen HOST:PORT") {
		t.Errorf("on a port that is taken: %v", err)
	}
}
