// Package textfile turns the bytes of a file that a person has saved into UTF-8.
//
// A byte order mark selects UTF-8 or UTF-16, and is removed. The bytes of a file without a mark
// are not changed, so a caller that needs valid UTF-8 must check for it.
package textfile

import (
	"crypto/tls"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader returns a reader of the text in r.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// Read returns the text of a file.
func Read(name string) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(NewReader(file))
}

// ReadKeyPair is like [tls.LoadX509KeyPair], but reads the PEM files as text.
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := Read(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := Read(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
