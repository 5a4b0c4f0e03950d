// Package certgen issues TLS certificates, for pulsectl and for tests.
package certgen

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	caLifetime = 3650 * core.Day
	// backdating lets machines whose clocks are behind use a new certificate.
	backdating = time.Hour
)

// CA is a certificate authority for users who do not have one. It is stored in a directory as
// ca.pem and ca.key.
type CA struct {
	Files
	Pair tls.Certificate
}

// Files are the paths of a certificate and its key.
type Files struct{ Cert, Key string }

// FilesOf returns the paths of NAME.pem and NAME.key in a directory.
func FilesOf(dir, name string) Files {
	return Files{filepath.Join(dir, name+".pem"), filepath.Join(dir, name+".key")}
}

// OpenCA loads the CA in a directory, creating it if there is none.
func OpenCA(dir string) (*CA, error) {
	a := &CA{Files: FilesOf(dir, "ca")}
	_, noCert := os.Stat(a.Cert)
	_, noKey := os.Stat(a.Key)
	if errors.Is(noCert, fs.ErrNotExist) && errors.Is(noKey, fs.ErrNotExist) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return nil, err
		}
		if err := a.sign(a.Files, &x509.Certificate{
			Subject:  pkix.Name{CommonName: "PulseMQ authority " + rand.Text()[:8]},
			NotAfter: time.Now().Add(caLifetime),
			KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
			IsCA:     true, MaxPathLenZero: true,
		}); err != nil {
			return nil, err
		}
	}
	var err error
	if a.Pair, err = tls.LoadX509KeyPair(a.Cert, a.Key); err != nil {
		return nil, fmt.Errorf("cannot load the CA in %s: %w", dir, err)
	}
	return a, nil
}

// Issue writes a certificate for host names and addresses, or for the name of a client. The first
// name is the common name.
func (a *CA) Issue(to Files, names []string, life time.Duration,
	uses ...x509.ExtKeyUsage) error {
	c := &x509.Certificate{Subject: pkix.Name{CommonName: names[0]}, NotAfter: time.Now().Add(life),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: uses}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, name)
		}
	}
	return a.sign(to, c)
}

// sign generates a key for a certificate, signs the certificate, and writes both.
func (a *CA) sign(to Files, c *x509.Certificate) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	parent, signer := a.Pair.Leaf, a.Pair.PrivateKey
	if c.IsCA {
		parent, signer = c, key
	}
	c.NotBefore, c.BasicConstraintsValid = time.Now().Add(-backdating), true
	signed, err := x509.CreateCertificate(rand.Reader, c, parent, key.Public(), signer)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := writePEM(to.Key, "PRIVATE KEY", private, 0o600); err != nil {
		return err
	}
	return writePEM(to.Cert, "CERTIFICATE", signed, 0o644)
}

func writePEM(path, kind string, der []byte, mode fs.FileMode) error {
	return os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), mode)
}
