package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/admin"
	"github.com/pulsemq/pulsemq/admin/audit"
	"github.com/pulsemq/pulsemq/admin/sso"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/textfile"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/netio/login"
	"github.com/pulsemq/pulsemq/netio/peer"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// security is the broker's TLS, logins and audit log.
type security struct {
	netio.Security
	netio.ListenerSecurity // of the default listeners
	config                 *core.Config
	log                    *slog.Logger
	audit                  *audit.Log
	certificates           *certificates
	views                  atomic.Pointer[mail.Views] // nil during the recovery
	server                 *netio.Server
	sso                    *sso.Provider      // nil without single sign-on
	stopWatching           context.CancelFunc // stops reloading the certificates and the issuer's keys
}

// openSecurity reads the files that the configuration names.
func openSecurity(c *core.Config, log *slog.Logger) (*security, error) {
	issuerCAs, err := secure.ReadPool(c.OIDC.CAFile)
	if err != nil {
		return nil, fmt.Errorf("oidc.ca-file: %w", err)
	}
	if _, err := secure.ReadPool(c.TLS.CAFile); err != nil {
		return nil, fmt.Errorf("tls.ca-file: %w", err)
	}
	s := &security{config: c, log: log}
	s.Logins, s.Timeout = login.New(c, issuerCAs, log), c.Network.HandshakeTimeout
	if err := addExtraIssuers(s.Logins, c.OIDC.ExtraIssuersFile, log); err != nil {
		return nil, fmt.Errorf("oidc.extra-issuers-file %s: %w", c.OIDC.ExtraIssuersFile, err)
	}
	s.SignIn = externalSignIn(c)
	s.Logins.StoreKeysIn(c.Storage.DataDir)
	if s.sso, err = sso.New(c.OIDC, issuerCAs, log); err != nil {
		return nil, err
	}
	if c.Security.MetricsTokenFile != "" {
		if _, err := admin.ReadMetricsToken(c.Security.MetricsTokenFile); err != nil {
			return nil, err
		}
	}
	if s.certificates, err = openCertificates(c, log); err != nil {
		return nil, err
	}
	if all := s.certificates; all.clients != nil && c.TLS.ClientCAFile != "" {
		if s.Delegation, err = secure.NewDelegation(all.clients, all.nodes, s.member); err != nil {
			return nil, err
		}
	}
	files := c.Audit
	files.Dir = cmp.Or(files.Dir, filepath.Join(c.Storage.DataDir, "audit"))
	s.audit = audit.Open(files, c.Broker.NodeID, log)
	var ctx context.Context
	ctx, s.stopWatching = context.WithCancel(context.Background())
	s.certificates.watch(ctx, s.audit)
	s.TLS, s.Audit = s.certificates.clients, s.audit
	s.TLSLogins, s.PlaintextLogins = s.Logins, s.Logins.With(c.LoginMode(), c.PlaintextTrusted())
	go s.Logins.WatchKeys(ctx)
	return s, nil
}

// externalSignIn returns the authentication methods that the configuration adds to passwords.
func externalSignIn(c *core.Config) (methods access.SignIn) {
	if c.OIDC.Issuer != "" {
		methods |= access.Tokens
	}
	if c.TLS.ClientCAFile != "" ||
		slices.ContainsFunc(c.NamedListeners(), func(l core.ListenerConfig) bool { return l.ClientCAFile != "" }) {
		methods |= access.Certificates
	}
	return methods
}

func (s *security) close() {
	s.stopWatching()
	s.audit.Close()
}

func (s *security) policy() *access.Policy {
	if views := s.views.Load(); views != nil {
		return access.Of(views.Load())
	}
	return nil
}

// member reports whether a certificate belongs to a current member of the cluster.
func (s *security) member(certificate *x509.Certificate) bool {
	id, err := peer.NodeOf(certificate)
	views := s.views.Load()
	return err == nil && views != nil && (id == peer.AnyNode ||
		slices.ContainsFunc(views.Load().Brokers(), func(b core.Broker) bool { return b.ID == id }))
}

// guard returns the admin port's guard. An unprotected port has no TLS, and serves its metrics to everyone.
func (s *security) guard() *admin.Guard {
	if !s.config.AdminProtected() {
		return &admin.Guard{Logins: s.Logins, Audit: s.audit, Policy: s.policy, Stale: s.stale, OpenMetrics: true}
	}
	return &admin.Guard{Logins: s.Logins, TLS: s.TLS, Audit: s.audit, Policy: s.policy,
		Stale: s.stale, MetricsTokenFile: s.config.Security.MetricsTokenFile}
}

func (s *security) stale() bool {
	views := s.views.Load()
	return views != nil && views.Stale() != ""
}

// serve opens the socket in the data directory and logs how the broker is protected.
func (s *security) serve(ctx context.Context, server *netio.Server, views *mail.Views) error {
	c := s.config
	s.server = server
	s.views.Store(views)
	if err := server.ServeLocal(c.Storage.DataDir); err != nil {
		s.log.Warn("cannot create the admin socket in the data directory; you need the socket to create the first administrator",
			"error", err.Error())
	}
	for _, gap := range s.gaps() {
		s.log.Warn("this broker is reachable over the network and is not secured", "problem", gap)
	}
	if s.TLS != nil && c.Cluster.Enabled() {
		// The other nodes' certificates most likely come from the same CA as this one.
		if err := s.verifyChain("", s.TLS.Current().Chain()); err != nil {
			s.log.Warn("this node does not trust the CA that signed its own certificate, so its HTTP API and console may report other nodes as down",
				"error", err.Error())
		}
	}
	if s.Logins.Enabled(s.policy()) {
		s.audit.Record(core.AuditEvent{Event: core.AuditStart, Outcome: core.AuditOK,
			Object: "pulsemq:" + core.Version, Detail: s.settings()})
	}
	socket := "unix:" + filepath.Join(c.Storage.DataDir, netio.SocketName)
	if c.Security.AdminFile != "" && !s.policy().HasAdministrator() {
		if err := s.createAdministrator(ctx, socket); err != nil && ctx.Err() == nil {
			return fmt.Errorf("security.admin-file %s: %w", c.Security.AdminFile, err)
		}
	}
	if s.requiresLogin() && !s.policy().HasAdministrator() {
		s.log.Warn("authentication is required, but there is no administrator", "make_one",
			"pulsectl --brokers "+socket+" user create NAME --admin",
			"without_authentication", "set security.login=none")
	}
	return nil
}

// requiresLogin reports whether the clients of any listener must authenticate.
func (s *security) requiresLogin() bool {
	return s.Logins.Required(s.policy()) || slices.ContainsFunc(s.config.NamedListeners(),
		func(l core.ListenerConfig) bool { return l.Login == core.LoginRequired })
}

// settings returns the settings that are relevant to an audit.
func (s *security) settings() string {
	var list []string
	for _, v := range s.config.List(nil) {
		if area, _, _ := strings.Cut(v.Name, "."); v.Value != "auto" &&
			(area == "tls" || area == "listeners" || area == "security" || area == "oidc") {
			list = append(list, v.Name+"="+v.Value)
		}
	}
	return strings.Join(list, " ")
}

const (
	createTriesMax = 100
	createPause    = 100 * time.Millisecond
)

// readAdministrator reads security.admin-file.
func readAdministrator(path string) (name, password string, err error) {
	text, err := textfile.Read(path)
	if err != nil {
		return "", "", err
	}
	name, password, _ = strings.Cut(strings.TrimSpace(string(text)), ":")
	if password == "" || strings.ContainsAny(name+password, "\r\n") {
		return "", "", errors.New("the file must contain a single line with NAME:PASSWORD")
	}
	return name, password, nil
}

func (s *security) createAdministrator(ctx context.Context, socket string) error {
	name, secret, err := readAdministrator(s.config.Security.AdminFile)
	if err != nil {
		return err
	}
	client, err := pulsemq.Connect(ctx, socket, pulsemq.ClientName("security.admin-file"))
	if err != nil {
		return err
	}
	defer client.Close()
	// Nodes that start together race to create the user. A node that loses sees the user shortly
	// after its own request is rejected. An existing user is left unchanged.
	for tries := 1; s.policy().Entry(access.User+name) == nil; tries++ {
		_, err = client.Admin().CreateUser(ctx, name, secret, access.RoleAdmin)
		if err == nil || ctx.Err() != nil || !s.config.Cluster.Enabled() ||
			tries == createTriesMax {
			return err
		}
		time.Sleep(createPause)
	}
	return nil
}

// gaps lists the protections that an exposed broker has neither enabled nor explicitly declined.
func (s *security) gaps() (gaps []string) {
	c := s.config
	if !c.Confidential() {
		gaps = append(gaps,
			"no TLS: set tls.cert-file and tls.key-file, or set network.plaintext=true if this is intentional")
	}
	if c.TLS.Enabled() && c.TLS.Mode == core.TLSOptional && !c.Network.Plaintext &&
		(c.Reachable() || !core.HostIsLoopback(c.Admin.Host)) {
		gaps = append(gaps, "TLS is optional: remove tls.mode=optional once all clients use TLS")
	}
	if c.Security.Login == core.LoginOptional && (c.Reachable() || !core.HostIsLoopback(c.Admin.Host)) {
		gaps = append(gaps, "authentication is optional: set security.login=required once all clients have credentials")
	}
	if !c.Reachable() && !core.HostIsLoopback(c.Admin.Host) && c.AdminProtected() &&
		s.Logins.Required(s.policy()) && !c.TLS.Enabled() && !c.Network.Plaintext {
		gaps = append(gaps,
			"the admin port is not protected by TLS, so passwords and messages cross the network unencrypted: set tls.cert-file and tls.key-file, or set network.plaintext=true if this is intentional")
	}
	gaps = append(gaps, s.listenerGaps()...)
	if c.NodesExposed() && c.Cluster.CertFile != "" {
		gaps = append(gaps,
			"TLS between nodes is optional: remove cluster.tls-mode=optional once all nodes have cluster.cert-file")
	} else if c.NodesExposed() {
		gaps = append(gaps,
			"no TLS between nodes: set cluster.cert-file, or set network.plaintext=true if this is intentional")
	}
	return gaps
}

func (s *security) sample() admin.SecuritySample {
	return admin.SecuritySample{HandshakeFailures: s.server.HandshakeFailures(),
		PlaintextConnections: s.server.PlaintextConnections(),
		ReloadFailures:       s.certificates.failures.Load(), AuditDropped: s.audit.Dropped(),
		CertificateLeft: int64(s.certificates.left()), Expiring: s.certificates.expiring(), Expired: s.certificates.expired(),
		KeysFailing: s.Logins.KeysFailing(), Unprotected: len(s.gaps())}
}

// verifyBroker accepts this broker's own certificate at any address, such as loopback.
func (s *security) verifyBroker(host string, chain []*x509.Certificate) error {
	if chain[0].Equal(s.TLS.Current().Own.Leaf) {
		return nil
	}
	return s.verifyChain(host, chain)
}

// verifyChain verifies a broker's certificate against tls.ca-file.
func (s *security) verifyChain(host string, chain []*x509.Certificate) error {
	roots, err := secure.ReadPool(s.config.TLS.CAFile)
	if err == nil {
		_, err = secure.Verify(chain, roots, host)
	}
	if errors.As(err, &x509.UnknownAuthorityError{}) {
		return fmt.Errorf("%w; set tls.ca-file on every node to the CA that signs the brokers' certificates",
			err)
	}
	return err
}
