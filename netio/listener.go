package netio

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Listener is where clients of one protocol connect.
type Listener struct {
	// Name tells it from the others; empty is that of the broker's own protocol.
	Name string

	// Host is an address or a name; empty is every address. Port 0 is a free one.
	Host string
	Port int
	// Settings names the two in the configuration, Flag on the command line: errors say so.
	Settings, Flag string

	// Advertised is where clients are told to connect to. What it leaves open is the address
	// that the client has reached.
	Advertised Address

	// Kind makes the sessions of a reactor. It is called once for each.
	Kind func(*Reactor) Kind

	// Refuse says what a client is sent that cannot be served; nil is nothing.
	Refuse func(*proto.Error) []byte

	bound []*net.TCPListener
}

// Bind opens the sockets before the server does, for who has to know early whether the port is free
// and which it is. Clients that connect wait until the server starts.
func (l *Listener) Bind(log *slog.Logger) (port int, err error) {
	if l.bound, err = l.listen(log); err != nil {
		return 0, err
	}
	return l.bound[0].Addr().(*net.TCPAddr).Port, nil
}

// listen opens sockets: one for an address, one for each address of a name.
// The wildcard of IPv6, and no host at all, serve IPv4 as well.
func (l *Listener) listen(log *slog.Logger) ([]*net.TCPListener, error) {
	if l.bound != nil {
		return l.bound, nil
	}
	hosts, err := l.hosts()
	if err != nil {
		return nil, err
	}
	return l.listenAll(hosts, log)
}

// listenAll listens on every host that is an address of this machine; one is enough.
// Names mean more than there is: localhost is ::1 also where IPv6 is switched off.
func (l *Listener) listenAll(hosts []string, log *slog.Logger) ([]*net.TCPListener, error) {
	port := l.Port
	var open []*net.TCPListener
	var absent []error
	for _, host := range hosts {
		address := net.JoinHostPort(host, strconv.Itoa(port))
		socket, err := net.Listen("tcp", address)
		if err != nil {
			err = fmt.Errorf("cannot listen for clients on %s %s: %w; choose another address with %s",
				address,
				l.Settings, err, l.Flag)
			if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.EAFNOSUPPORT) {
				absent = append(absent, err)
				continue
			}
			// Who has the port there would get some of our clients.
			closeAll(open)
			return nil, err
		}
		open = append(open, socket.(*net.TCPListener))
		port = socket.Addr().(*net.TCPAddr).Port // port 0 takes the same one for every address
	}
	if len(open) == 0 {
		return nil, errors.Join(absent...)
	}
	for _, err := range absent {
		log.Info("an address of the host's name is not one of this machine; the others are served",
			"error", err.Error())
	}
	return open, nil
}

func closeAll(sockets []*net.TCPListener) {
	for _, socket := range sockets {
		socket.Close()
	}
}

// hosts are the addresses of the host, each once.
func (l *Listener) hosts() ([]string, error) {
	if l.Host == "" {
		return []string{""}, nil
	}
	if _, err := netip.ParseAddr(l.Host); err == nil {
		return []string{l.Host}, nil
	}
	hosts, err := net.DefaultResolver.LookupHost(context.Background(), l.Host)
	if err != nil {
		return nil, fmt.Errorf("cannot resolve %s %s: %w", core.Quote(l.Host), l.Settings,
			err)
	}
	var once []string
	for _, host := range hosts {
		if !slices.Contains(once, host) { // a hosts file may name one twice
			once = append(once, host)
		}
	}
	return once, nil
}

// advertised is what a client is told to connect to. Without a host that is configured it is
// the address that this client has reached: the machine's name may mean nothing to it, as
// that of a container.
func (l *Listener) advertised(reached *net.TCPAddr) Address {
	a := l.Advertised
	if a.Host == "" {
		a.Host = reached.AddrPort().Addr().Unmap().WithZone("").String()
	}
	if a.Port == 0 {
		a.Port = reached.Port
	}
	return a
}
