package netio

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// handshakesMax limits the TLS handshakes in progress.
	handshakesMax = 1024
	// handshakesPerCPU limits handshakes per CPU per second, so that a flood leaves most of
	// the machine to connected clients.
	handshakesPerCPU = 200
)

var errTLSRequired = proto.CodeHandshakeRequired.Errorf("this port requires TLS: use mqs://")

var errHandshakeDropped = errors.New("dropped to make room for a newer connection: too many handshakes were in progress")

// handshakes runs the TLS handshakes of new connections, each in its own goroutine.
type handshakes struct {
	security *Security
	log      *slog.Logger
	limit    int           // limit on handshakes in progress
	tokens   chan struct{} // rate limiter: holds one per handshake in the last second
	failures atomic.Uint64

	mu       sync.Mutex
	waiting  map[limitKey][]*handshake // oldest first
	count    int
	overflow core.Queue[*handshake] // the newest that are above the connection limit
	stopped  bool
	logged   time.Time
}

// handshake is a TLS handshake in progress.
type handshake struct {
	ctx    context.Context
	cancel context.CancelFunc
	from   limitKey
}

func newHandshakes(security *Security, limit int, log *slog.Logger) *handshakes {
	// GOMAXPROCS reflects a CPU quota, but the broker raises it well above the number of CPUs.
	cpus := min(runtime.GOMAXPROCS(0), runtime.NumCPU()+2)
	return &handshakes{security: security, log: log, limit: limit,
		waiting: make(map[limitKey][]*handshake),
		tokens:  make(chan struct{}, handshakesPerCPU*cpus)}
}

// awaitToken is called after the ClientHello, so clients that send nothing do not count toward the
// rate limit.
func (h *handshakes) awaitToken(l *Listener, hello *tls.ClientHelloInfo) (*tls.Config, error) {
	select {
	case h.tokens <- struct{}{}:
		time.AfterFunc(time.Second, func() { <-h.tokens })
		if d := l.Delegation; d != nil &&
			slices.Contains(hello.SupportedProtos, secure.DelegationProtocol) {
			return d.Server(), nil
		}
		return l.TLS.Current().Server, nil
	case <-hello.Context().Done():
		return nil, hello.Context().Err()
	}
}

// begin registers a handshake. At the limit, it cancels the oldest handshake of the address that
// has the most.
func (h *handshakes) begin(from limitKey) *handshake {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.count == h.limit {
		var limit []*handshake
		for _, list := range h.waiting {
			if len(list) > len(limit) {
				limit = list
			}
		}
		h.endLocked(limit[0])
	}
	one := &handshake{from: from}
	one.ctx, one.cancel = context.WithTimeout(context.Background(), h.security.Timeout)
	h.waiting[from] = append(h.waiting[from], one)
	h.count++
	if h.stopped {
		one.cancel()
	}
	return one
}

func (h *handshakes) end(one *handshake) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.endLocked(one)
}

func (h *handshakes) endLocked(one *handshake) {
	one.cancel()
	list := h.waiting[one.from]
	if i := slices.Index(list, one); i >= 0 {
		h.count--
		if h.waiting[one.from] = slices.Delete(list, i, i+1); len(list) == 1 {
			delete(h.waiting, one.from)
		}
	}
}

// stop cancels all handshakes in progress.
func (h *handshakes) stop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stopped = true
	for _, list := range h.waiting {
		for _, one := range list {
			one.cancel()
		}
	}
}

// run performs the handshake and wraps the socket in TLS. It leaves the socket as it is if TLS is
// optional and the client does not start a handshake.
func (h *handshakes) run(one *handshake, l *Listener, conn *net.TCPConn, s *socket) error {
	defer h.end(one)
	began := time.Now()
	if l.TLS.Optional() {
		// A TLS client sends its hello at once, but a Kafka client may connect long before it sends.
		starts, err := secure.StartsHandshake(one.ctx, conn)
		if err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		if !starts {
			s.transport.took = time.Since(began)
			return nil
		}
	}
	secured, err := secure.Accept(one.ctx, conn, &tls.Config{
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) { return h.awaitToken(l, hello) }})
	var chains secure.Chains
	if err == nil {
		chains, err = l.chainsOf(secured.State())
	}
	if err == nil {
		secured.Attach(&s.loop.tls, s.Write)
		s.stream = &tlsStream{socket: s, tls: secured}
		s.transport = transportAuth{chains: chains, store: l.TLS, trust: l.TLS.Current(), took: time.Since(began)}
		s.authenticator = l.TLSLogins
		s.transport.identity, err = s.transport.trust.Identity(s.transport.chains)
	}
	if err != nil && err != io.EOF { // EOF is a load balancer's probe
		h.failed(s.remote, handshakeError(err))
	}
	return err
}

// handshakeError explains a cancellation. Shutdown cancels handshakes too, but those are not logged.
func handshakeError(err error) error {
	if errors.Is(err, context.Canceled) {
		return errHandshakeDropped
	}
	return err
}

// chainsOf returns the verified chains of the client's certificate, if any.
func (l *Listener) chainsOf(state tls.ConnectionState) (secure.Chains, error) {
	if state.NegotiatedProtocol == secure.DelegationProtocol {
		return l.Delegation.Verify(state.PeerCertificates)
	}
	return state.VerifiedChains, nil
}

// failed counts a failure. Anyone can cause one, so it logs at most one line per minute.
func (h *handshakes) failed(remote string, err error) {
	total := h.failures.Add(1)
	if _, rejected := errors.AsType[*tls.CertificateVerificationError](err); rejected {
		h.security.Audit.Record(core.AuditEvent{Event: core.AuditLogin, Outcome: core.AuditDenied,
			Via: "certificate", Remote: remote, Detail: err.Error()})
	}
	h.mu.Lock()
	due := time.Since(h.logged) >= time.Minute && !h.stopped
	if due {
		h.logged = time.Now()
	}
	h.mu.Unlock()
	if due {
		h.log.Warn("a TLS handshake failed; further failures in the next minute are counted but not logged",
			"remote", remote, "error", err.Error(), "total", total)
	}
}

// startTLS performs the TLS handshake and then hands the connection to its loop.
func (s *Server) startTLS(conn *net.TCPConn, c *socket) {
	one := s.handshakes.begin(c.address)
	if c.regularLimits != nil {
		s.handshakes.addOverflow(one, c.loop.reactor.settings.OverflowMax)
	}
	s.accept.running.Go(func() {
		err := s.handshakes.run(one, &s.listeners[c.listener], conn, c)
		if err == nil {
			if c.transport.store == nil {
				c.plaintext = &s.plaintext
			}
			s.accept.enrolls <- struct{}{}
			s.enroll(conn, c)
			<-s.accept.enrolls
			return
		}
		s.forget(c)
		var last []byte // crypto/tls has already sent its alert
		header, plain := errors.AsType[tls.RecordHeaderError](err)
		if encode := s.listeners[c.listener].Reject; plain && header.Conn != nil && encode != nil {
			last = encode(errTLSRequired)
		}
		s.sendLast(conn, last)
	})
}

// HandshakeFailures returns the number of failed TLS handshakes.
func (s *Server) HandshakeFailures() uint64 {
	if s.handshakes == nil {
		return 0
	}
	return s.handshakes.failures.Load()
}

// PlaintextConnections returns the number of connections without TLS on listeners where it is optional.
func (s *Server) PlaintextConnections() int { return int(s.plaintext.Load()) }
