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

// Listener is an endpoint for clients of one protocol.
type Listener struct {
	// Protocol is core.ListenerClients or core.ListenerKafka. Name is empty for the protocol's
	// default listener.
	Protocol, Name string

	ListenerSecurity

	// Host is an IP address or host name; empty means all addresses. Port 0 picks a free port.
	Host string
	Port int
	// Settings and Flag appear in error messages. They name the configuration settings and the
	// command-line flag that set Host and Port.
	Settings, Flag string

	// Advertised is the address that clients are told to use. Unset fields default to the address
	// that the client connected to.
	Advertised Address

	// NewFactory returns a reactor's session factory. It is called once per reactor and protocol:
	// a protocol's listeners share the first one's factory, and therefore its memory budgets.
	NewFactory func(*Reactor) SessionFactory

	// Reject encodes the error for a client that cannot be served. If nil, nothing is sent.
	Reject func(*proto.Error) []byte

	bound []*net.TCPListener
}

// Bind opens the sockets early, for callers that need to know the port and whether it is free.
// Clients that connect wait until the server starts.
func (l *Listener) Bind(log *slog.Logger) (port int, err error) {
	if l.bound, err = l.listen(log); err != nil {
		return 0, err
	}
	return l.bound[0].Addr().(*net.TCPAddr).Port, nil
}

// listen opens one socket for an IP address, or one for each address of a host name. The IPv6
// wildcard and an empty host also serve IPv4.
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

// listenAll listens on each of the given IP addresses that this machine has, and fails if it has
// none. A host name can resolve to addresses that the machine lacks: localhost includes ::1 even if
// IPv6 is disabled.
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
			// Fail instead of skipping this address: another process that listens on it would get
			// some of our clients.
			closeAll(open)
			return nil, err
		}
		open = append(open, socket.(*net.TCPListener))
		port = socket.Addr().(*net.TCPAddr).Port // with port 0, reuse it for every address
	}
	if len(open) == 0 {
		return nil, errors.Join(absent...)
	}
	for _, err := range absent {
		log.Info("not listening on one of the host name's addresses, because it is not local",
			"error", err.Error())
	}
	return open, nil
}

func closeAll(sockets []*net.TCPListener) {
	for _, socket := range sockets {
		socket.Close()
	}
}

// hosts resolves Host to its distinct addresses.
func (l *Listener) hosts() ([]string, error) {
	if _, err := netip.ParseAddr(l.Host); err == nil || l.Host == "" {
		return []string{l.Host}, nil
	}
	hosts, err := net.DefaultResolver.LookupHost(context.Background(), l.Host)
	if err != nil {
		return nil, fmt.Errorf("cannot resolve %s %s: %w", core.Quote(l.Host), l.Settings,
			err)
	}
	var distinct []string
	for _, host := range hosts {
		if !slices.Contains(distinct, host) { // a hosts file may list an address twice
			distinct = append(distinct, host)
		}
	}
	return distinct, nil
}

// advertised returns the address that a client is told to use. It defaults to the address that the
// client connected to, because the client may be unable to resolve the machine's name, such as a
// container's.
func (l *Listener) advertised(reached *net.TCPAddr) Address {
	a := l.Advertised
	a.Listener = l.Name
	if a.Host == "" {
		a.Host = reached.AddrPort().Addr().Unmap().WithZone("").String()
	}
	if a.Port == 0 {
		a.Port = reached.Port
	}
	return a
}
