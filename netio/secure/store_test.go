package secure

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure/certgen"
)

// issued returns the files of a new certificate with the given lifetime.
func issued(t *testing.T, life time.Duration) certgen.Files {
	dir := t.TempDir()
	files := certgen.FilesOf(dir, "broker")
	ca, err := certgen.OpenCA(dir)
	if err == nil {
		err = ca.Issue(files, []string{"broker"}, life, x509.ExtKeyUsageServerAuth)
	}
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func rewrite(t *testing.T, file string, change func(string) string) {
	text, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, []byte(change(string(text))), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func openSet(t *testing.T, o Options) *Set {
	store, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return store.Current()
}

func TestExpiryCoversTheChainAndTheCAs(t *testing.T) {
	const week = 7 * core.Day
	own, soon, now := issued(t, 90*core.Day), issued(t, core.Day), time.Now()
	plain := Options{CertFile: own.Cert, KeyFile: own.Key}
	if openSet(t, plain).Expiring(week, now) != nil {
		t.Error("a new certificate is reported")
	}
	if openSet(t, Options{CertFile: own.Cert, KeyFile: own.Key,
		CAFile: soon.Cert}).Expiring(week, now) == nil {
		t.Error("a CA that expires tomorrow is not reported")
	}
	intermediate, _ := os.ReadFile(soon.Cert)
	rewrite(t, own.Cert, func(leaf string) string { return leaf + string(intermediate) })
	if openSet(t, plain).Expiring(week, now) == nil {
		t.Error("an intermediate that expires tomorrow is not reported")
	}

	short := openSet(t, Options{CertFile: soon.Cert, KeyFile: soon.Key})
	if short.Expiring(week, now.Add(16*time.Hour)) != nil ||
		short.Expiring(week, now.Add(19*time.Hour)) == nil {
		t.Error("want a one-day certificate reported only in the last quarter of its lifetime")
	}
}

func TestALongLivedCAGetsFullNoticeWithAShortLivedCertificate(t *testing.T) {
	own, now := issued(t, core.Day), time.Now()
	set := openSet(t, Options{CertFile: own.Cert, KeyFile: own.Key})
	ca := &x509.Certificate{NotBefore: now.Add(-365 * core.Day), NotAfter: now.Add(5 * core.Day)}
	set.cas = append(set.cas, ca)
	if set.Expiring(7*core.Day, now) != ca {
		t.Error("a CA with 5 days left is not reported")
	}
}

func TestFilesFromOtherTools(t *testing.T) {
	files := issued(t, core.Day)
	o := Options{CertFile: files.Cert, KeyFile: files.Key, CAFile: files.Cert}
	for _, file := range []string{files.Cert, files.Key} {
		rewrite(t, file, func(text string) string { return "\uFEFF" + text })
	}
	set := openSet(t, o)
	if _, err := ReadPool(files.Cert); err != nil {
		t.Errorf("a byte order mark is rejected: %v", err)
	}

	// A version 1 certificate revocation list starts with its signature algorithm instead of a
	// version number.
	type sequence struct{ First struct{ First struct{} } }
	der, _ := asn1.Marshal(sequence{})
	err := set.readRevocations(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
	if !strings.Contains(fmt.Sprint(err), "crlnumber") {
		t.Errorf("got %v, want a hint about crlnumber", err)
	}

	rewrite(t, files.Key, func(string) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: der}))
	})
	if _, err := Open(o); !strings.Contains(fmt.Sprint(err), "the private key is encrypted") {
		t.Errorf("got %v, want an error about encryption", err)
	}
}

func TestOnlyCertificatesInUseCountAsExpired(t *testing.T) {
	own, now := issued(t, core.Day), time.Now()
	set := openSet(t, Options{CertFile: own.Cert, KeyFile: own.Key})
	if set.Expired(now) || !set.Expired(now.Add(2*core.Day)) {
		t.Error("want a one-day certificate to be valid now, and expired in two days")
	}
	for _, c := range []struct {
		name    string
		key     []byte
		left    time.Duration
		expired bool
	}{{"an unused CA", []byte("other"), -time.Hour, false},
		{"the expired issuer", set.Own.Leaf.AuthorityKeyId, -time.Hour, true},
		{"the renewed issuer", set.Own.Leaf.AuthorityKeyId, time.Hour, false}} {
		set.cas = append(set.cas, &x509.Certificate{RawSubject: set.Own.Leaf.RawIssuer, SubjectKeyId: c.key, NotAfter: now.Add(c.left)})
		if got := set.Expired(now); got != c.expired {
			t.Errorf("after adding %s: got %v, want %v", c.name, got, c.expired)
		}
	}
}
