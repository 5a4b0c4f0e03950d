package secure

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/netio/secure/certgen"
)

// pipe is one direction of a connection.
type pipe struct {
	from, to          *Conn
	sealed, got, room []byte
	keyLog            bytes.Buffer
}

func (p *pipe) ReadBuffer() []byte { return p.room }
func (p *pipe) Receive(b []byte)   { p.got = append(p.got, b...) }

func newPipe(t *testing.T, version uint16) *pipe {
	dir := t.TempDir()
	files := certgen.FilesOf(dir, "host")
	authority, err := certgen.OpenCA(dir)
	if err != nil || authority.Issue(files, []string{"host"}, time.Hour) != nil {
		t.Fatal(err)
	}
	store, err := Open(Options{CertFile: files.Cert, KeyFile: files.Key})
	if err != nil {
		t.Fatal(err)
	}
	roots, _ := ReadPool(authority.Cert)
	server, client := net.Pipe()
	p, accepted := new(pipe), make(chan error)
	go func() {
		var err error
		p.from, err = Accept(t.Context(), server, store.Server())
		accepted <- err
	}()
	p.to, err = Connect(t.Context(), client,
		&tls.Config{RootCAs: roots, ServerName: "host", MaxVersion: version,
			KeyLogWriter: &p.keyLog})
	if err := errors.Join(err, <-accepted); err != nil {
		t.Fatal(err)
	}
	shared := new(Buffers)
	p.from.Attach(shared, func(b []byte) error { p.sealed = append(p.sealed, b...); return nil })
	p.to.Attach(shared, func([]byte) error { return nil })
	return p
}

// This also verifies that each new Go release still lets a crypto/tls read be retried.
func TestRecordsMayBeSplitAnywhere(t *testing.T) {
	text := make([]byte, 300_000)
	rand.Read(text)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, piece := range []int{3, 777, recordBytesMax, 1 << 20} {
			p := newPipe(t, version)
			p.room = make([]byte, piece%1000)
			err := p.from.Encrypt(slices.Collect(slices.Chunk(text, piece))...)
			for b := range slices.Chunk(p.sealed, piece) {
				err = errors.Join(err, p.to.Decrypt(b, p))
			}
			if err != nil || !bytes.Equal(p.got, text) || len(p.sealed) > len(text)+1000 {
				t.Errorf("pieces of %d: %d bytes became %d: %v", piece, len(p.sealed), len(p.got),
					err)
			}
			p.sealed = nil
			if p.from.CloseWrite(); p.to.Decrypt(p.sealed, p) != io.EOF {
				t.Error("the end is not noticed")
			}
		}
	}
}

func TestWritesFitBuffersOf256KiB(t *testing.T) {
	p, largest := newPipe(t, 0), 0
	p.from.Attach(new(Buffers), func(b []byte) error { largest = max(largest, len(b)); return nil })
	if err := p.from.Encrypt(make([]byte, 2<<20)); err != nil || largest < 224<<10 || largest > 256<<10 {
		t.Errorf("the largest write has %d bytes: %v", largest, err)
	}
}

func TestTamperedRecordIsRejected(t *testing.T) {
	p := newPipe(t, 0)
	_ = p.from.Encrypt([]byte("text"))
	if p.sealed[6] ^= 1; p.to.Decrypt(p.sealed, p) == nil || len(p.got) > 0 {
		t.Errorf("%q", p.got)
	}
}

func TestRecordAllocatesLittle(t *testing.T) {
	p, text := newPipe(t, 0), make([]byte, 300)
	// crypto/tls allocates a small object for each read: the header, the body, and the final empty
	// read.
	if n := testing.AllocsPerRun(1000, func() {
		p.sealed, p.got = p.sealed[:0], p.got[:0]
		_ = p.from.Encrypt(text)
		_ = p.to.Decrypt(p.sealed, p)
	}); n > 5 { // the race detector empties pools
		t.Error(n)
	}
}

// Server is a configuration that serves each handshake with the newest set.
func (s *Store) Server() *tls.Config {
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return s.Current().Server, nil
	}}
}
