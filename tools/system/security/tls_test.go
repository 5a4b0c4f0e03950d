package security

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/netio/secure/certgen"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// figure is the number behind a text on a page of the operators' port.
func (s *fixture) figure(path, name string) float64 {
	_, page := s.get(path, "ops", secret)
	return must(strconv.ParseFloat(
		regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindStringSubmatch(page)[1], 64))
}

func TestBadHandshakesReachNoSession(t *testing.T) {
	t.Parallel()
	s := prepare(t).start("security.admin-port=protected")
	_, err := pulsemq.Connect(s.ctx, s.Address)
	s.says(err, "this port requires TLS: use mqs://")
	other := prepare(t)
	for want, option := range map[string]pulsemq.ClientOption{
		"protocol version": pulsemq.ClientTLS(&tls.Config{MinVersion: tls.VersionTLS10,
			MaxVersion: tls.VersionTLS11}),
		"elsewhere.example":             pulsemq.ClientTLS(&tls.Config{ServerName: "elsewhere.example"}),
		"signed by unknown authority":   pulsemq.ClientCA(other.authority.Cert),
		"unknown certificate authority": other.certificate("app", year),
		"expired certificate":           s.certificate("old", -time.Minute),
		"bad certificate":               s.certificate("pmq_name", year),
	} {
		_, err := s.connect(option, pulsemq.ClientUser("ops", secret))
		s.says(err, want)
	}
	processtest.Eventually(t, func() bool {
		return s.figure("/metrics", "pulsemq_tls_handshake_failures_total") >= 7
	})
	s.client(pulsemq.ClientTLS(&tls.Config{MaxVersion: tls.VersionTLS12}),
		s.certificate("app", year))
}

func TestNoFallbackToPlaintext(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	s.Node = processtest.Start(t)
	_, err := s.connect()
	s.says(err, "this port does not use TLS; connect with mq://")
}

func TestMutualTLSWithoutLogins(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	s.Start("security.login=none", "tls.min-version=1.3")
	_, err := s.connect()
	s.says(err, "certificate required")
	_, err = s.connect(pulsemq.ClientTLS(&tls.Config{MaxVersion: tls.VersionTLS12}))
	s.says(err, "protocol version")
	s.says(must(s.client(s.certificate("app", year)).Admin().DescribeAccess(s.ctx)).Caller,
		"anonymous")
}

func writeCRL(path string, by *certgen.CA, revoked ...tls.Certificate) {
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now(),
		NextUpdate: time.Now().Add(year)}
	for _, c := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: c.Leaf.SerialNumber, RevocationTime: time.Now()})
	}
	der := must(x509.CreateRevocationList(rand.Reader, list, by.Pair.Leaf,
		by.Pair.PrivateKey.(crypto.Signer)))
	check(os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}), 0o600))
}

// reload has the files read. On a terminal SIGHUP would stop the broker: there its timer does it.
func (s *fixture) reload() {
	if terminal, err := os.Open("/dev/tty"); err == nil {
		terminal.Close()
		return
	}
	check(syscall.Kill(s.PID(), syscall.SIGHUP))
}

func TestCertificatesReloadAtRuntime(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	writeCRL(s.path("crl"), s.authority)
	s.start("tls.client-crl-file=" + s.path("crl"))
	serial := func() string {
		c := must(tls.Dial("tcp", s.Address, s.tls()))
		defer c.Close()
		return c.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	first, config := serial(), s.tls("revoked")
	revoked, stays := s.dial(config, nil), s.dial(s.tls("stays"), nil)

	check(os.Truncate(s.path("127.0.0.1.key"), 50))
	s.reload()
	s.AwaitLog("keeping the previous certificates")
	s.says(serial(), first)

	s.issue("127.0.0.1", year, x509.ExtKeyUsageServerAuth)
	writeCRL(s.path("crl"), s.authority, config.Certificates...)
	s.reload()
	s.awaitEnd(revoked, "no longer trusted")
	if serial() == first {
		t.Error("the old certificate is still served")
	}
	_, err := s.connect(pulsemq.ClientTLS(config))
	s.says(err, "bad certificate")
	text, _ := s.ask(stays, &proto.DescribeAccessRequest{})
	s.says(text, "cert:stays")
}

// More sockets than may shake hands say nothing, and others never log in.
func TestUnauthenticatedConnectionsDoNotBlockOthers(t *testing.T) {
	t.Parallel()
	s := prepare(t).start() // with room for fewer connections than come
	s.topic("t")
	for range 100 {
		s.dial(s.tls(), nil)
	}
	for range 1500 {
		defer must(net.Dial("tcp", s.Address)).Close()
	}
	check(s.send(s.client(pulsemq.ClientUser("ops", secret)), "t", make([]byte, 500<<10)))
	s.Stop()
}

// None keeps the buffer of a record. go test -v shows what each takes; the bound leaves room for
// what else the broker allocates meanwhile.
func TestIdleConnectionsAreSmall(t *testing.T) {
	s := prepare(t).start("security.admin-port=protected", "admin.pprof=true", "memory.limit=1GiB",
		"admin.sample-interval=1h") // the first sample allocates the chart history
	heap := func() float64 {
		s.get("/debug/pprof/heap?gc=1", "ops", secret) // pools take two collections
		return s.figure("/debug/pprof/heap?gc=1&debug=1", "# HeapAlloc =")
	}
	const count = 500
	config, login := s.tls(), sasl.Token(constant(s.issuer.Token("app", time.Hour)))
	s.dial(config, login)
	before := heap()
	for range count {
		s.dial(config, login)
	}
	each := (heap() - before) / count
	if t.Logf("%.0f bytes of heap for each", each); each > 16<<10 {
		t.Fail()
	}
}

func TestRepeatedHandshakesDoNotBlockOthers(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.topic("t")
	ctx, cancel := context.WithCancel(s.ctx)
	var loops sync.WaitGroup
	defer loops.Wait()
	defer cancel()
	var handshakes atomic.Int32
	dialer := tls.Dialer{Config: s.tls()}
	for range 4 {
		loops.Go(func() {
			for i := 0; i < 1000 && ctx.Err() == nil; i++ {
				if c, err := dialer.DialContext(ctx, "tcp", s.Address); err == nil {
					handshakes.Add(1)
					c.Close()
				}
			}
		})
	}
	processtest.Eventually(t, func() bool { return handshakes.Load() >= 100 })
	check(s.send(s.ops, "t", []byte("was connected")))
	check(s.send(s.client(pulsemq.ClientUser("ops", secret)), "t", []byte("connects now")))
}

func TestClusterSharesUsersOverMutualTLS(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	nodes := must(certgen.OpenCA(s.path("nodes")))
	settings := func(by *certgen.CA, id int) []string {
		name := fmt.Sprint("node-", id)
		files := certgen.FilesOf(s.dir, name)
		check(by.Issue(files, []string{name}, year, x509.ExtKeyUsageServerAuth,
			x509.ExtKeyUsageClientAuth))
		return []string{"cluster.cert-file=" + files.Cert, "cluster.key-file=" + files.Key,
			"cluster.ca-file=" + by.Cert}
	}
	err := s.TryStart(settings(s.authority, 1)...)
	s.says(err, "contain the same CA")
	err = s.TryStart(settings(nodes, 2)...)
	s.says(err, "must have the common name node-1")

	c := processtest.NewCluster(t, 3, s.settings...)
	writeCRL(s.path("crl"), nodes)
	for _, n := range c.Nodes {
		n.Set(settings(nodes, n.ID)...)
		n.Set("cluster.crl-file=" + s.path("crl"))
	}
	s.startCluster(c)
	s.topic("t")
	check(s.send(s.ops, "t", make([]byte, 900<<10)))

	s.says(s.Logged(), "set tls.ca-file")

	// A node that was away learns of a user, and of its end.
	away := c.Nodes[2]
	away.Stop()
	must(s.ops.Admin().CreateUser(s.ctx, "app", secret))
	away.Start()
	s.Node = away
	l := s.dial(s.tls(), sasl.Secret("app", constant(secret)))
	began := time.Now()
	check(s.ops.Admin().AlterAccess(s.ctx,
		proto.AccessChange{Op: proto.AccessOpDelete, Principal: "user:app"}))
	s.awaitEnd(l, "was deleted")
	t.Logf("on another node the login ends after %v", time.Since(began))

	// A client's certificate is no node's, whatever its name.
	config := s.tls("node-2")
	config.RootCAs, config.ServerName = must(secure.ReadPool(nodes.Cert)), "node-3"
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &config.Certificates[0], nil
	}
	socket := must(tls.Dial("tcp", away.Peers, config))
	defer socket.Close()
	_, err = socket.Read(make([]byte, 1))
	s.says(err, "unknown certificate authority")

	// A revoked node loses its links, and gets no new one.
	files := certgen.FilesOf(s.dir, "node-1")
	config.Certificates[0] = must(tls.LoadX509KeyPair(files.Cert, files.Key))
	before := len(s.Logged())
	writeCRL(s.path("crl"), nodes, config.Certificates...)
	s.reload()
	processtest.Eventually(t, func() bool {
		since := s.Logged()[before:]
		return strings.Contains(since, "reloaded the TLS files") && strings.Contains(since, "node 1 is no longer trusted")
	})
	revoked := must(tls.Dial("tcp", away.Peers, config))
	defer revoked.Close()
	_, err = revoked.Read(make([]byte, 1))
	s.says(err, "bad certificate")
}
