package s3

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/textfile"
)

// newTransport returns a transport that trusts the system's certificate authorities if ca is empty,
// and otherwise those in roots and in that file.
func newTransport(ca string, roots *x509.CertPool) (http.RoundTripper, error) {
	transport, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	transport.MaxIdleConnsPerHost = idleConnectionsMax
	if ca != "" {
		pem, err := textfile.Read(ca)
		if err != nil {
			return nil, fmt.Errorf("remote.ca: %w", err)
		} else if !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("remote.ca: %s has no certificate in PEM format", ca)
		}
		transport.TLSClientConfig.RootCAs = roots
	}
	return deadlineTransport{transport}, nil
}

// deadlineTransport cancels a request that has stalled. A slow transfer continues while it makes
// progress.
type deadlineTransport struct{ http.RoundTripper }

// RoundTrip sends a request, and watches it until its response has been read.
func (t deadlineTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	timer := time.AfterFunc(core.BucketDeadline, func() { cancel(context.DeadlineExceeded) })
	progress := func() { timer.Reset(core.BucketDeadline) }
	end := func() { timer.Stop(); cancel(nil) }
	if r = r.WithContext(ctx); r.Body != nil && r.Body != http.NoBody {
		r.Body = watchedBody{ReadCloser: r.Body, onRead: progress}
	}
	response, err := t.RoundTripper.RoundTrip(r)
	if err != nil {
		end()
		return nil, err
	}
	response.Body = watchedBody{response.Body, progress, end}
	return response, nil
}

// watchedBody reports its use to the callbacks that are set.
type watchedBody struct {
	io.ReadCloser
	onRead, onClose func()
}

// Read reads from the body.
func (b watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 && b.onRead != nil {
		b.onRead()
	}
	return n, err
}

// Close closes the body.
func (b watchedBody) Close() error {
	if b.onClose != nil {
		defer b.onClose()
	}
	return b.ReadCloser.Close()
}
