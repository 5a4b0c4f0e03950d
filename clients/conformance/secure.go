package main

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/netio/login/logintest"
	"github.com/pulsemq/pulsemq/netio/secure/certgen"
	"github.com/pulsemq/pulsemq/proto"
)

// startSecure starts a broker with TLS that accepts passwords, client certificates and tokens. It
// returns the scenario variables that the README lists. The user "app", its certificate and its token
// have all permissions, and the user "guest" has none.
func (k *kit) startSecure() (line.Fields, error) {
	dir := filepath.Join(k.dir, "tls")
	authority, err := certgen.OpenCA(dir)
	other, otherErr := certgen.OpenCA(filepath.Join(dir, "other"))
	if err := errors.Join(err, otherErr); err != nil {
		return nil, err
	}
	server, client := certgen.FilesOf(dir, "broker"), certgen.FilesOf(dir, "app")
	if err := errors.Join(
		authority.Issue(server, []string{"127.0.0.1"}, time.Hour, x509.ExtKeyUsageServerAuth),
		authority.Issue(client, []string{"app"}, time.Hour, x509.ExtKeyUsageClientAuth),
	); err != nil {
		return nil, err
	}
	issuer, secret := logintest.NewIssuer(), pulsemq.NewSecret()
	k.atClose(issuer.Close)
	admin := filepath.Join(dir, "admin")
	if err := os.WriteFile(admin, []byte("app:"+secret), 0o600); err != nil {
		return nil, err
	}
	b, err := k.startBroker(
		"network.handshake-timeout=1m", // a runtime's first TLS is slow on a busy machine
		"tls.cert-file="+server.Cert, "tls.key-file="+server.Key,
		"tls.client-ca-file="+authority.Cert, "security.admin-file="+admin,
		"oidc.issuer="+issuer.URL, "oidc.audience="+logintest.Audience)
	if err != nil {
		return nil, err
	}
	_, port, _ := net.SplitHostPort(b.address())
	variables := line.Fields{"brokers": "mqs://" + b.address(), "port": port, "secret": secret,
		"ca": authority.Cert, "other_ca": other.Cert, "cert": client.Cert, "cert_key": client.Key,
		"token": issuer.Token("app", time.Hour), "old_token": issuer.Token("app", -time.Hour)}
	return variables, grant(variables["brokers"], secret, pulsemq.ClientCA(authority.Cert))
}

// startWithTokens starts a broker that accepts tokens without TLS, so that a proxy can read its
// frames. The token may do everything.
func (k *kit) startWithTokens(settings ...string) (*broker, line.Fields, error) {
	issuer, secret := logintest.NewIssuer(), pulsemq.NewSecret()
	k.atClose(issuer.Close)
	admin := filepath.Join(k.dir, "admin-"+rand.Text())
	if err := os.WriteFile(admin, []byte("app:"+secret), 0o600); err != nil {
		return nil, nil, err
	}
	b, err := k.startBroker(append(settings, "security.admin-file="+admin, "oidc.issuer="+issuer.URL,
		"oidc.audience="+logintest.Audience)...)
	if err != nil {
		return nil, nil, err
	}
	return b, line.Fields{"token": issuer.Token("app", time.Hour)}, grant(b.address(), secret)
}

func grant(brokers, secret string, options ...pulsemq.ClientOption) error {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	c, err := pulsemq.Connect(ctx, brokers, append(options, pulsemq.ClientUser("app", secret))...)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Admin().CreateUser(ctx, "guest", secret)
	for _, principal := range []string{"cert:app", "token:app"} {
		err = errors.Join(err, c.Admin().AlterAccess(ctx, pulsemq.AccessChange{
			Op: proto.AccessOpAssign, Principal: principal, Role: "role:admin"}))
	}
	return err
}
