package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/link"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login/logintest"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/netio/secure/certgen"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

const (
	// secret is every user's.
	secret   = "pmq_canary-secret-0123456789"
	testTime = 2 * time.Minute
	year     = 365 * core.Day
)

// check and must are for what prepares a test, and is not its subject.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// fixture is a broker with TLS, all three logins and the administrator ops.
type fixture struct {
	*testing.T
	*processtest.Node
	ctx       context.Context
	dir       string
	authority *certgen.CA
	issuer    *logintest.Issuer
	settings  []string
	ops       *pulsemq.Client
}

// prepare writes the files and starts no broker.
func prepare(t *testing.T) *fixture {
	processtest.Broker(t) // the build does not count against testTime
	ctx, cancel := context.WithTimeout(t.Context(), testTime)
	t.Cleanup(cancel)
	s := &fixture{T: t, ctx: ctx, dir: t.TempDir(), issuer: logintest.NewIssuer()}
	t.Cleanup(s.issuer.Close)
	s.authority = must(certgen.OpenCA(s.dir))
	own := s.issue("127.0.0.1", year, x509.ExtKeyUsageServerAuth)
	check(os.WriteFile(s.path("admin"), []byte("ops:"+secret+"\n"), 0o600))
	s.settings = []string{"oidc.issuer=" + s.issuer.URL, "oidc.audience=" + logintest.Audience,
		"tls.cert-file=" + own.Cert, "tls.key-file=" + own.Key, "tls.client-ca-file=" + s.authority.Cert,
		"security.admin-file=" + s.path("admin"), "network.handshake-timeout=1m"}
	s.Node = processtest.NewNode(t, s.settings...)
	return s
}

// start starts the broker, and connects as the administrator.
func (s *fixture) start(settings ...string) *fixture {
	s.Start(settings...)
	s.ops = s.client(pulsemq.ClientUser("ops", secret))
	return s
}

// startCluster starts a cluster instead, and connects to its first node as the administrator.
func (s *fixture) startCluster(c *processtest.Cluster) {
	c.Client = []pulsemq.ClientOption{pulsemq.ClientCA(s.authority.Cert), pulsemq.ClientUser("ops", secret)}
	c.Start()
	s.Node = c.Nodes[0]
	s.ops = s.client(pulsemq.ClientUser("ops", secret))
}

// awaitPage polls the admin port as the administrator; see processtest.API.Await.
func (s *fixture) awaitPage(path, want string, meanwhile ...string) {
	s.Helper()
	processtest.Await(s.T, "GET "+path, func(string) (r process.Response) {
		r.Code, r.Output = s.get(path, "ops", secret)
		return r
	}, want, meanwhile...)
}

func (s *fixture) path(name string) string { return filepath.Join(s.dir, name) }

func (s *fixture) issue(name string, life time.Duration, use x509.ExtKeyUsage) certgen.Files {
	files := certgen.FilesOf(s.dir, name)
	check(s.authority.Issue(files, []string{name}, life, use))
	return files
}

func (s *fixture) certificate(name string, life time.Duration) pulsemq.ClientOption {
	files := s.issue(name, life, x509.ExtKeyUsageClientAuth)
	return pulsemq.ClientCertificate(files.Cert, files.Key)
}

func constant(text string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return text, nil }
}

func (s *fixture) connect(options ...pulsemq.ClientOption) (*pulsemq.Client, error) {
	c, err := pulsemq.Connect(s.ctx, "mqs://"+s.Address,
		append([]pulsemq.ClientOption{pulsemq.ClientCA(s.authority.Cert)}, options...)...)
	if err == nil {
		s.Cleanup(func() { c.Close() })
	}
	return c, err
}

func (s *fixture) client(options ...pulsemq.ClientOption) *pulsemq.Client {
	return must(s.connect(options...))
}

// tls is a client's configuration, with the certificates of some names.
func (s *fixture) tls(names ...string) *tls.Config {
	c := &tls.Config{RootCAs: must(secure.ReadPool(s.authority.Cert))}
	for _, name := range names {
		files := s.issue(name, year, x509.ExtKeyUsageClientAuth)
		c.Certificates = append(c.Certificates, must(tls.LoadX509KeyPair(files.Cert, files.Key)))
	}
	return c
}

// dial makes one connection, which repeats nothing.
func (s *fixture) dial(config *tls.Config, login sasl.Login) *link.Link {
	l := must(link.Dial(link.WithSecurity(s.ctx, link.Security{TLS: config, Login: login}),
		s.Address, "test"))
	s.Cleanup(func() { l.Close() })
	return l
}

// user creates one and connects as it.
func (s *fixture) user(name string, grants ...string) *link.Link {
	must(s.ops.Admin().CreateUser(s.ctx, name, secret))
	s.change(proto.AccessOpGrant, "user:"+name, grants...)
	return s.dial(s.tls(), sasl.Secret(name, constant(secret)))
}

// change grants or revokes.
func (s *fixture) change(op proto.AccessOp, principal string, grants ...string) {
	var changes []proto.AccessChange
	for _, text := range grants {
		changes = append(changes, proto.AccessChange{Op: op, Principal: principal,
			Grant: must(access.ParseGrant(text))})
	}
	if changes != nil {
		check(s.ops.Admin().AlterAccess(s.ctx, changes...))
	}
}

func (s *fixture) topic(name string) [16]byte {
	var response proto.CreateTopicResponse
	l := s.dial(s.tls(), sasl.Secret("ops", constant(secret)))
	defer l.Close()
	check(l.Call(s.ctx, &proto.CreateTopicRequest{Name: name, Partitions: 1}, &response))
	return response.TopicID
}

func (s *fixture) send(c *pulsemq.Client, topic string, value []byte) error {
	p := must(c.NewProducer())
	defer p.Close(s.ctx)
	_, err := p.Send(s.ctx, &pulsemq.Message{Topic: topic, Value: value})
	return err
}

// awaitEnd reads until the broker ends the login.
func (s *fixture) awaitEnd(l *link.Link, why string) {
	s.Helper()
	check(l.SetReadDeadline(time.Now().Add(testTime)))
	var err error
	for whole := false; err == nil; {
		if _, whole, err = l.Next(); err == nil && !whole {
			err = l.Fill()
		}
	}
	if !errors.Is(err, proto.CodeLoginEnded) {
		s.Errorf("the connection ends with %v", err)
	}
	s.says(err, why)
}

func (s *fixture) says(got any, want string) {
	s.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		s.Errorf("%v\ndoes not say %q", got, want)
	}
}
