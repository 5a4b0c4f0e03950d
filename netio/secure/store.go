package secure

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/textfile"
)

// Options names the PEM files of a Store and configures their use.
type Options struct {
	CertFile, KeyFile string
	CAFile, CRLFile   string // verify the peer's certificates; optional
	// Mutual rejects a client without a certificate.
	Mutual bool
	// Optional allows connections without TLS.
	Optional   bool
	MinVersion core.TLSVersion
	Name       core.CertificateName
	// Check can reject a set before it is used.
	Check func(*Set) error
}

// Store holds the latest valid contents of the files. One goroutine reloads it, and any may read
// it.
type Store struct {
	options  Options
	contents [][]byte // the file contents of current
	current  atomic.Pointer[Set]
}

// Open reads the files for the first time.
func Open(o Options) (*Store, error) {
	s := &Store{options: o}
	if _, err := s.Reload(); err != nil {
		return nil, err
	}
	return s, nil
}

// Mutual reports whether every client needs a certificate. The store may be nil.
func (s *Store) Mutual() bool { return s != nil && s.options.Mutual }

// Optional reports whether connections without TLS are allowed too.
func (s *Store) Optional() bool { return s.options.Optional }

// Current returns the latest set. The pointer changes whenever the files do.
func (s *Store) Current() *Set { return s.current.Load() }

// Reload loads the files if their contents have changed. Timestamps and notifications would miss
// the symlinks that Kubernetes swaps. After an error, such as a half-written key pair, the previous
// set stays in use.
func (s *Store) Reload() (changed bool, err error) {
	o := &s.options
	names := []string{o.CertFile, o.KeyFile, o.CAFile, o.CRLFile}
	contents := make([][]byte, len(names))
	for i, name := range names {
		if name != "" {
			if contents[i], err = readPEM(name); err != nil {
				return false, err
			}
		}
	}
	if slices.EqualFunc(contents, s.contents, bytes.Equal) {
		return false, nil
	}
	set := &Set{name: o.Name}
	if set.Own, err = tls.X509KeyPair(contents[0], contents[1]); err != nil {
		if bytes.Contains(contents[1], []byte("ENCRYPTED")) {
			err = errors.New("the private key is encrypted, which is not supported: decrypt it with openssl pkey -in FILE -out NEW_FILE")
		}
		return false, fmt.Errorf("certificate %s with key %s: %w", o.CertFile, o.KeyFile, err)
	}
	if leaf, now := set.Own.Leaf, time.Now(); now.Before(leaf.NotBefore) ||
		now.After(leaf.NotAfter) {
		return false, fmt.Errorf("certificate %s is expired or not yet valid (it is valid from %s to %s)",
			o.CertFile,
			leaf.NotBefore.Format(time.RFC3339), leaf.NotAfter.Format(time.RFC3339))
	}
	if err := set.readCAs(contents[2]); err != nil && o.CAFile != "" {
		return false, fmt.Errorf("CA file %s: %w", o.CAFile, err)
	}
	if err := set.readRevocations(contents[3]); err != nil && o.CRLFile != "" {
		return false, fmt.Errorf("revocation list file %s: %w", o.CRLFile, err)
	}
	set.configure(o)
	if o.Check != nil {
		if err := o.Check(set); err != nil {
			return false, err
		}
	}
	s.contents = contents
	s.current.Store(set)
	return true, nil
}

// readPEM reads a PEM file. A chain that was concatenated from several files can have a byte order
// mark before each block, and the PEM decoder would skip those blocks.
func readPEM(name string) ([]byte, error) {
	text, err := textfile.Read(name)
	return bytes.ReplaceAll(text, []byte("\uFEFF"), nil), err
}

// ServerWithOptionalCertificate is like Server, but admits a client without a certificate even if
// the store is Mutual. The caller must enforce that requirement itself.
func (s *Store) ServerWithOptionalCertificate() *tls.Config {
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		c := s.Current().Server.Clone()
		if c.ClientAuth == tls.RequireAndVerifyClientCert {
			c.ClientAuth = tls.VerifyClientCertIfGiven
		}
		return c, nil
	}}
}

// ReadPool reads a PEM file of CA certificates. If file is empty, it returns nil, which makes
// crypto/tls use the system's CAs.
func ReadPool(file string) (*x509.CertPool, error) {
	if file == "" {
		return nil, nil
	}
	text, err := readPEM(file)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no PEM certificate", file)
	}
	return pool, nil
}
