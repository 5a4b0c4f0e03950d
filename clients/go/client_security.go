package pulsemq

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

// clientSecurity is how a client encrypts and logs in.
type clientSecurity struct {
	encrypt           bool
	base              *tls.Config
	caFile            string
	certFile, keyFile string
	login             sasl.Login
}

// ClientTLS has the client speak TLS with a configuration of the application's; nil is the default
// one, as mqs:// gives it. An empty ServerName is the host of each broker.
func ClientTLS(config *tls.Config) ClientOption {
	return func(c *clientConfig) { c.security.encrypt, c.security.base = true, config.Clone() }
}

// ClientCA has the client speak TLS and trust the authorities of a PEM file in place of the
// system's. The file is read for each connection.
func ClientCA(file string) ClientOption {
	return func(c *clientConfig) { c.security.encrypt, c.security.caFile = true, file }
}

// ClientCertificate has the client speak TLS and log in with a certificate. The PEM files are read
// for each connection, so they can be renewed while it runs.
func ClientCertificate(certFile, keyFile string) ClientOption {
	return func(c *clientConfig) {
		c.security.encrypt, c.security.certFile, c.security.keyFile = true, certFile, keyFile
	}
}

// ClientUser logs in as a user, by SCRAM-SHA-256: the secret is never sent. A broker that asks for
// no login is used without one, so clients can get their secrets before logins are turned on.
func ClientUser(name, secret string) ClientOption {
	return ClientUserFunc(name, func(context.Context) (string, error) { return secret, nil })
}

// ClientUserFunc is ClientUser with a secret that is asked for at each login, by any goroutine.
func ClientUserFunc(name string, secret func(context.Context) (string, error)) ClientOption {
	return func(c *clientConfig) { c.security.login = sasl.Secret(name, secret) }
}

// ClientToken logs in with a bearer token of the brokers' OpenID Connect issuer. token is called by
// any goroutine, for each connection and when 80 % of a token's time have passed. Use it with TLS:
// whoever reads a token can use it.
func ClientToken(token func(context.Context) (string, error)) ClientOption {
	return func(c *clientConfig) { c.security.login = sasl.Token(token) }
}

// FromFile reads a secret or a token anew at each login, for ClientUserFunc and ClientToken. White
// space around it is left out.
func FromFile(file string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) {
		text, err := os.ReadFile(file)
		return strings.TrimSpace(string(text)), err
	}
}

// transport reads a broker list, and fills in how its brokers are spoken to.
func (s *clientSecurity) transport(brokers string, o *conn.Options) (seeds []string, err error) {
	if strings.HasPrefix(brokers, conn.SchemeUnix) {
		o.Socket = brokers
		return []string{brokers}, nil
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
	return conn.ParseAddresses(brokers)
}

// tlsConfig is a new configuration with what the files hold now.
func (s *clientSecurity) tlsConfig() (*tls.Config, error) {
	config := s.base.Clone()
	if config == nil {
		config = &tls.Config{DynamicRecordSizingDisabled: true}
	}
	if s.caFile != "" {
		text, err := os.ReadFile(s.caFile)
		if err != nil {
			return nil, err
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s contains no PEM certificate", s.caFile)
		}
	}
	if s.certFile != "" || s.keyFile != "" {
		pair, err := tls.LoadX509KeyPair(s.certFile, s.keyFile)
		if err != nil {
			return nil, fmt.Errorf("certificate %s with key %s: %w", s.certFile, s.keyFile, err)
		}
		// Also to a broker that names other authorities: its refusal says more than no login does.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &pair, nil
		}
	}
	return config, nil
}
