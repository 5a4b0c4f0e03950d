package s3

import (
	"context"
	"io"
	"net/http"

	"github.com/pulsemq/pulsemq/core"
)

// deadlineTransport gives every HTTP request a deadline, because the library's list call takes no
// context.
type deadlineTransport struct{ http.RoundTripper }

// RoundTrip sends a request, and cancels it at the deadline even while its response is being read.
func (t deadlineTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithTimeout(r.Context(), core.BucketDeadline)
	response, err := t.RoundTripper.RoundTrip(r.WithContext(ctx))
	if err != nil {
		cancel()
		return nil, err
	}
	response.Body = responseBody{response.Body, cancel}
	return response, nil
}

type responseBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

// Close closes the body and releases its context.
func (b responseBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}
