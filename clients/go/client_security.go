package pulsemq

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/core/textfile"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

// clientSecurity holds a client's TLS and authentication settings.
type clientSecurity struct {
	encrypt           bool
	base              *tls.Config
	caFile            string
	certFile, keyFile string
	login             sasl.Login
	renewable         bool // login gets its credentials from the application each time
	token             bool // login sends a bearer token
	plaintextToken    bool // it may do so without TLS
}

// ClientTLS enables TLS with the given configuration. A nil config selects the defaults, as mqs://
// does. If ServerName is empty, each broker's host name is used.
func ClientTLS(config *tls.Config) ClientOption {
	return func(c *clientConfig) { c.security.encrypt, c.security.base = true, config.Clone() }
}

// ClientCA enables TLS and trusts the CA certificates in a PEM file instead of the system's. The
// file is reread for each connection.
func ClientCA(file string) ClientOption {
	return func(c *clientConfig) { c.security.encrypt, c.security.caFile = true, file }
}

// ClientCertificate enables TLS and authenticates with a client certificate. The PEM files are
// reread for each connection, so you can renew them without a restart.
func ClientCertificate(certFile, keyFile string) ClientOption {
	return func(c *clientConfig) {
		c.security.encrypt, c.security.certFile, c.security.keyFile = true, certFile, keyFile
	}
}

// ClientUser authenticates with a user name and password. It uses SCRAM-SHA-256, so the password is
// never sent. If the broker does not require authentication, the client connects without it, which
// lets you roll out credentials before you turn authentication on.
//
// If the password stops working, consumers and workers end with [ErrUnauthenticated] within about 30 seconds, so that the
// program can be restarted with the new one. To change a password without a restart, use [ClientUserFunc].
func ClientUser(name, secret string) ClientOption {
	login := sasl.Secret(name, func(context.Context) (string, error) { return secret, nil })
	return func(c *clientConfig) { c.security.login, c.security.renewable, c.security.token = login, false, false }
}

// ClientUserFunc is like [ClientUser], but calls secret to get the password each time the client
// authenticates. secret may be called from any goroutine.
func ClientUserFunc(name string, secret func(context.Context) (string, error)) ClientOption {
	login := sasl.Secret(name, conn.Interruptible("password", secret))
	return func(c *clientConfig) { c.security.login, c.security.renewable, c.security.token = login, true, false }
}

// ClientToken authenticates with a bearer token from the brokers' OpenID Connect issuer. token is
// called for each connection and again after 80% of a token's lifetime, from any goroutine. It
// should cache the token, because a client has several connections to each broker. Without TLS,
// a connection to any host but loopback fails with [ErrPlaintextToken].
func ClientToken(token func(context.Context) (string, error)) ClientOption {
	login := sasl.Token(conn.Interruptible("token", token))
	return func(c *clientConfig) { c.security.login, c.security.renewable, c.security.token = login, true, true }
}

// ClientAllowPlaintextToken lets the client send the token of [ClientToken] to other hosts without TLS. Use it only if
// the network or [ClientDial] encrypts the connections, because anyone who intercepts a token can use it.
func ClientAllowPlaintextToken() ClientOption {
	return func(c *clientConfig) { c.security.plaintextToken = true }
}

// IsLoopback reports whether the host in host:port may get a bearer token without TLS. It is for tools that also
// open their own connections.
func IsLoopback(address string) bool { return conn.IsLoopback(address) }

// FromFile returns a function for [ClientUserFunc] or [ClientToken] that reads the password or
// token from a file on every call. It removes a byte order mark and surrounding white space.
func FromFile(file string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) {
		text, err := textfile.Read(file)
		return strings.TrimSpace(string(text)), err
	}
}

// transport parses a broker list and fills in the connection options for it.
func (s *clientSecurity) transport(brokers string, o *conn.Options) (seeds []string, err error) {
	if s.login != nil && !s.renewable {
		o.Lockout = new(conn.Lockout)
	}
	o.ProtectToken = s.token && !s.plaintextToken
	if strings.HasPrefix(brokers, conn.SchemeUnix) {
		o.Socket, o.Login = brokers, s.login
		if s.encrypt { // only the other nodes need the files, so they aren't checked here
			o.TLS = s.tlsConfig
		}
		return []string{brokers}, nil
	}
	// Parse first, because that rejects a list with a password without repeating it.
	if seeds, err = conn.ParseAddresses(brokers); err != nil {
		return nil, err
	}
	scheme := conn.Scheme(brokers)
	if s.encrypt && scheme == conn.SchemePlain {
		return nil, fmt.Errorf("broker list %q uses mq://, but TLS is configured; use mqs://",
			brokers)
	}
	if o.Login = s.login; s.encrypt || scheme == conn.SchemeTLS {
		if _, err := s.tlsConfig(); err != nil {
			return nil, err
		}
		o.TLS = s.tlsConfig
	}
	for _, seed := range seeds {
		if err := o.CheckToken(seed); err != nil {
			return nil, err
		}
	}
	return seeds, nil
}

// tlsConfig builds a new TLS configuration from the files' current contents.
func (s *clientSecurity) tlsConfig() (*tls.Config, error) {
	config := s.base.Clone()
	if config == nil {
		config = &tls.Config{DynamicRecordSizingDisabled: true}
	}
	if s.caFile != "" {
		text, err := textfile.Read(s.caFile)
		if err != nil {
			return nil, err
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s contains no PEM certificate", s.caFile)
		}
	}
	if s.certFile != "" || s.keyFile != "" {
		pair, err := textfile.ReadKeyPair(s.certFile, s.keyFile)
		if err != nil {
			return nil, fmt.Errorf("certificate %s with key %s: %w", s.certFile, s.keyFile, err)
		}
		// Send the certificate even if the broker lists other CAs. Its rejection is more
		// informative than a missing login.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &pair, nil
		}
	}
	return config, nil
}
