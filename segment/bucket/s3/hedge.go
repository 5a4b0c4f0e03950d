package s3

import (
	"context"
	"net/http"
	"time"
)

// hedgeDelay is Amazon's advice for small requests, in "Performance design patterns for Amazon S3".
const hedgeDelay = 2 * time.Second

// hedgingTransport sends a download a second time if the server hasn't responded after hedgeDelay, so
// that one stalled connection doesn't hold up a consumer until the deadline.
type hedgingTransport struct{ http.RoundTripper }

// RoundTrip returns the first result, and cancels the other attempt.
func (t hedgingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Header.Get("Range") == "" {
		return t.RoundTripper.RoundTrip(r)
	}
	type result struct {
		attempt  int
		response *http.Response
		err      error
	}
	results, decided := make(chan result), make(chan struct{})
	defer close(decided)
	var cancels []context.CancelFunc
	send := func() {
		ctx, cancel := context.WithCancel(r.Context())
		attempt := len(cancels)
		cancels = append(cancels, cancel)
		go func() {
			response, err := t.RoundTripper.RoundTrip(r.WithContext(ctx))
			select {
			case results <- result{attempt, response, err}:
			case <-decided:
				if err == nil {
					response.Body.Close()
				}
			}
		}()
	}
	send()
	var first result
	select {
	case first = <-results:
	case <-time.After(hedgeDelay):
		send()
		first = <-results
		cancels[1-first.attempt]()
	}
	if first.err != nil {
		cancels[first.attempt]()
		return nil, first.err
	}
	first.response.Body = watchedBody{ReadCloser: first.response.Body, onClose: cancels[first.attempt]}
	return first.response, nil
}
