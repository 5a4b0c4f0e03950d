// Package s3 is a bucket on Amazon S3 or a compatible server. It uses only plain puts, ranged gets,
// lists and deletes, and leaves retries to its caller.
package s3

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"unicode"

	"github.com/minio/minio-go/v7"

	"github.com/pulsemq/pulsemq/core"
)

const (
	amazon = "https://s3.amazonaws.com"

	// idleConnectionsMax lets a node's uploads and read-ahead reuse their connections.
	idleConnectionsMax = 64

	// serverTextMax limits how much of a server's error message is reported.
	serverTextMax = 300
)

// Store is a bucket on an S3 server.
type Store struct {
	client         *minio.Core
	bucket, prefix string // the prefix is empty or ends in "/"
	location       string // for error messages
}

// Open checks the configuration and reads the files that it names. It sends no request.
func Open(remote *core.RemoteConfig) (*Store, error) {
	endpoint, err := url.Parse(cmp.Or(remote.Endpoint, amazon))
	if err != nil {
		return nil, fmt.Errorf("remote.endpoint: %w", err)
	}
	credentials, err := openCredentials(remote.Credentials)
	if err != nil {
		return nil, fmt.Errorf("remote.credentials=%s: %w", remote.Credentials, err)
	}
	transport, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	transport.MaxIdleConnsPerHost = idleConnectionsMax
	if remote.CA != "" {
		if transport.TLSClientConfig.RootCAs, err = readCA(remote.CA); err != nil {
			return nil, fmt.Errorf("remote.ca: %w", err)
		}
	}
	s := &Store{location: remote.URL + " at " + endpoint.Host}
	if s.bucket, s.prefix, _ = remote.S3(); s.prefix != "" {
		s.prefix += "/"
	}
	s.client, err = minio.NewCore(endpoint.Host, &minio.Options{Creds: credentials, Region: remote.Region,
		Secure: endpoint.Scheme == "https", Transport: deadlineTransport{transport}, MaxRetries: 1})
	if err != nil {
		return nil, fmt.Errorf("remote.endpoint=%s: %w", endpoint, err)
	}
	s.client.SetAppInfo("PulseMQ", core.Release)
	return s, nil
}

func readCA(file string) (*x509.CertPool, error) {
	pem, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s has no certificate in PEM format", file)
	}
	return pool, nil
}

// Do runs a request and sets its result.
func (s *Store) Do(ctx context.Context, op *core.BucketOp) {
	ctx, cancel := context.WithTimeout(ctx, core.BucketDeadline)
	defer cancel()
	var result core.BucketResult
	switch op.Kind {
	case core.BucketPut:
		result.Err = s.put(ctx, op.Key, op.Data, checksum(op.Data))
	case core.BucketGet:
		result = s.get(ctx, op)
	case core.BucketList:
		result = s.list(ctx, op)
	case core.BucketDelete:
		result.Err = s.client.RemoveObject(ctx, s.bucket, s.prefix+op.Key, minio.RemoveObjectOptions{})
		if minio.ToErrorResponse(result.Err).Code == minio.NoSuchKey {
			result.Err = nil
		}
	}
	if result.Err != nil {
		result = core.BucketResult{Err: fmt.Errorf("%s %q in %s: %w", op.Kind, op.Key, s.location,
			classify(op.Kind, result.Err))}
	}
	op.BucketResult = result
}

// classify turns a server's response into an error that says whether a retry can help, and which
// setting to check.
func classify(kind core.BucketOpKind, err error) error {
	var response minio.ErrorResponse
	if !errors.As(err, &response) {
		if request, ok := err.(*url.Error); ok { // its URL would repeat the key
			if err = request.Err; strings.HasPrefix(err.Error(), "Connection closed by foreign host") {
				return errors.New("the server closed the connection")
			}
		}
		if errors.As(err, new(x509.UnknownAuthorityError)) {
			return fmt.Errorf("%w; set remote.ca to the server's certificate authority", err)
		}
		return err
	}
	text := printable(response.Code + ": " + response.Message)
	var advice string
	switch status := response.StatusCode; {
	case response.Code == minio.NoSuchKey && kind == core.BucketGet:
		return core.ErrObjectMissing
	case response.Code == minio.NoSuchBucket:
		advice = "create the bucket, or correct remote.url and remote.endpoint"
	case response.Code == "RequestTimeTooSkewed":
		advice = "correct this node's clock"
	case response.Code == "InvalidObjectState":
		advice = "the object was archived; restore it, and remove the lifecycle rule"
	case status == http.StatusUnauthorized, status == http.StatusForbidden, response.Code == "ExpiredToken":
		advice = "check remote.credentials and the bucket's policy"
	case status/100 == 3, response.Code == "AuthorizationHeaderMalformed", response.Code == minio.InvalidRegion:
		advice = "check remote.region and remote.endpoint"
	case status == http.StatusNotFound, status == http.StatusMethodNotAllowed:
		advice = "check that remote.endpoint is an S3 server"
	default:
		return errors.New(text)
	}
	return fmt.Errorf("%w (%s); %s", core.ErrBucketDenied, text, advice)
}

// printable makes a server's text safe for a log or a terminal.
func printable(text string) string {
	words := strings.FieldsFunc(text, func(c rune) bool { return c == ' ' || !unicode.IsPrint(c) })
	if text = strings.Join(words, " "); len(text) > serverTextMax {
		text = text[:serverTextMax] + "..."
	}
	return strings.ToValidUTF8(text, "")
}
