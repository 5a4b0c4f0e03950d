package s3

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"net/http"
)

// errorBodyMax is far more than the size of an S3 error.
const errorBodyMax = 64 << 10

// errForeignNotFound is temporary, because a proxy also sends such a page while its backend restarts.
var errForeignNotFound = errors.New(
	"status 404 came without an S3 error, probably from a proxy; check that remote.endpoint is an S3 server")

// errorPageTransport rejects a 404 that doesn't come from an S3 server. The library would report it
// as NoSuchKey.
type errorPageTransport struct{ http.RoundTripper }

// RoundTrip sends a request.
func (t errorPageTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(r)
	if err != nil || response.StatusCode != http.StatusNotFound || r.Method == http.MethodHead {
		return response, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, errorBodyMax))
	if err != nil {
		return nil, err
	}
	var s3Error struct {
		XMLName xml.Name `xml:"Error"`
		Code    string
	}
	if xml.Unmarshal(body, &s3Error) != nil || s3Error.Code == "" {
		return nil, errForeignNotFound
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, nil
}
