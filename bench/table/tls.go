package table

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure/certgen"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

const (
	figureTLSBatches = "batches of 1000, of plain"
	figureTLSSingles = "single messages, of plain"
)

// measureTLS alternates between a plaintext broker and one with TLS, authentication and
// permissions.
func measureTLS(ctx context.Context, t *Table, row *report.Row) error {
	dir, err := os.MkdirTemp(t.Dir, "tls-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	settings, security, err := protect(dir)
	if err != nil {
		return err
	}
	withTLS := func(ctx context.Context, s runSpec) (*report.Result, error) {
		return t.measure(link.WithSecurity(ctx, security), s)
	}
	return t.withBroker(nil, func(plain *host.Server) error {
		return t.withBroker(settings, func(secured *host.Server) error {
			for i, shape := range [][]string{batchArgs, singleArgs} {
				args, name := with(shape, "--durability=none"), []string{"batches", "single messages"}[i]
				addCommand(row, lasting(args, t.Duration))
				all, err := t.alternateTimed(ctx, row, runSpec{label: "for " + name + " in plaintext", server: plain, args: args},
					runSpec{label: "for " + name + " with TLS", server: secured, args: args, around: withTLS})
				if err != nil {
					return err
				}
				all[1].addRatio(row, []string{figureTLSBatches, figureTLSSingles}[i], all[0])
			}
			return nil
		})
	})
}

// protect writes a certificate and a user to a directory, and returns the matching broker and
// client settings.
func protect(dir string) (settings []string, s link.Security, err error) {
	authority, err := certgen.OpenCA(dir)
	if err != nil {
		return nil, s, err
	}
	files, users := certgen.FilesOf(dir, "broker"), filepath.Join(dir, "admin")
	secret := pulsemq.NewSecret()
	s.Login = sasl.Secret("bench", func(context.Context) (string, error) { return secret, nil })
	s.TLS = &tls.Config{RootCAs: x509.NewCertPool(), DynamicRecordSizingDisabled: true}
	s.TLS.RootCAs.AddCert(authority.Pair.Leaf)
	settings = []string{"--set", "tls.cert-file=" + files.Cert, "--set",
		"tls.key-file=" + files.Key,
		"--set", "security.admin-file=" + users}
	return settings, s, errors.Join(os.WriteFile(users, []byte("bench:"+secret), 0o600),
		authority.Issue(files, []string{"127.0.0.1"}, 30*core.Day, x509.ExtKeyUsageServerAuth))
}
