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
	"github.com/pulsemq/pulsemq/netio/secure"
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
	plain, err := t.broker()
	if err != nil {
		return err
	}
	defer plain.Destroy()
	secured, err := host.StartBroker(t.Program, t.Dir, with(t.BrokerArguments(), settings...)...)
	if err != nil {
		return err
	}
	defer secured.Destroy()
	for _, shape := range []struct {
		figure string
		args   []string
	}{{figureTLSBatches, batchArgs}, {figureTLSSingles, singleArgs}} {
		args := with(with(shape.args, "--durability=none"), durationArgs(t.Duration)...)
		row.Commands = append(row.Commands, commandLine(args))
		var shares []float64
		for i := range t.Runs {
			a, err := t.measure(ctx, runSpec{server: plain, args: args})
			if err != nil {
				return err
			}
			b, err := t.measure(link.WithSecurity(ctx, security), runSpec{server: secured, args: args})
			if err != nil {
				return err
			}
			shares = append(shares, b.RecordsPerSecond/a.RecordsPerSecond)
			t.progress(row, i, "%.0f records/s plain, %.0f with TLS", a.RecordsPerSecond,
				b.RecordsPerSecond)
		}
		row.Add(shape.figure, report.UnitShare, shares, thresholdOf(row.Name, shape.figure))
	}
	return errors.Join(plain.Stop(), secured.Stop())
}

// protect writes a certificate and a user to a directory, and returns the matching broker and
// client settings.
func protect(dir string) (settings []string, s link.Security, err error) {
	authority, err := secure.OpenCA(dir)
	if err != nil {
		return nil, s, err
	}
	files, users := secure.FilesOf(dir, "broker"), filepath.Join(dir, "admin")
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
