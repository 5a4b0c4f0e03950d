// Package s3 is a bucket on Amazon S3 or a compatible server. It uses only plain puts, ranged gets,
// lists and deletes, and leaves the retrying of failed requests to its caller.
package s3

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"unicode"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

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
	client         atomic.Pointer[minio.Core]
	endpoint       *url.URL
	options        minio.Options // without a region, if that is to be found out
	bucket, prefix string        // the prefix is empty or ends in "/"
	location       string        // for error messages

	// dualStack selects Amazon's dual-stack names. A host with only IPv6 needs them, but an IPv4 VPC endpoint
	// doesn't cover them.
	dualStack bool
	// fallback is the same bucket under its dual-stack name, or nil. usesFallback is set while it is tried first.
	fallback     *Store
	usesFallback atomic.Bool
}

// Open checks the configuration and reads the files that it names. It sends no request.
func Open(remote *core.RemoteConfig) (*Store, error) {
	transport, err := newTransport(remote.CA, x509.NewCertPool())
	if err != nil {
		return nil, err
	}
	return open(remote, transport)
}

func open(remote *core.RemoteConfig, transport http.RoundTripper) (*Store, error) {
	endpoint, err := url.Parse(cmp.Or(remote.Endpoint, amazon))
	if err != nil {
		return nil, fmt.Errorf("remote.endpoint: %w", err)
	}
	credentials, err := openCredentials(remote)
	if err != nil {
		return nil, fmt.Errorf("remote.credentials=%s: %w", remote.Credentials, err)
	}
	s := &Store{endpoint: endpoint, location: remote.URL + " at " + endpoint.Host,
		dualStack: strings.Contains(endpoint.Host, ".dualstack."),
		options: minio.Options{Creds: credentials, Region: remote.Region, Secure: endpoint.Scheme == "https",
			Transport: errorPageTransport{hedgingTransport{transport}}, MaxRetries: 1}}
	if s.bucket, s.prefix, _ = remote.S3(); s.prefix != "" {
		s.prefix += "/"
	}
	region := remote.Region
	if remote.Endpoint == "" { // a private network may reach only the endpoint of its own region
		region = cmp.Or(region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	}
	if err = s.useRegion(region); err == nil && !s.dualStack && s3utils.IsAmazonEndpoint(*endpoint) {
		s.fallback = &Store{endpoint: endpoint, options: s.options, bucket: s.bucket, prefix: s.prefix, dualStack: true}
		err = s.fallback.useRegion(region)
	}
	if err != nil {
		return nil, fmt.Errorf("remote.endpoint=%s: %w", endpoint, err)
	}
	return s, nil
}

// useRegion directs all later requests to a region. If it is empty, the library asks the server.
func (s *Store) useRegion(region string) error {
	options := s.options
	options.Region = region
	client, err := minio.NewCore(s.endpoint.Host, &options)
	if err != nil {
		return err
	}
	client.SetAppInfo("PulseMQ", core.Release)
	client.SetS3EnableDualstack(s.dualStack)
	s.client.Store(client)
	return nil
}

// Do runs a request and sets its result.
func (s *Store) Do(ctx context.Context, op *core.BucketOp) {
	ctx, cancel := context.WithTimeout(ctx, core.BucketTransferDeadline)
	defer cancel()
	first, second := s, s.fallback
	if s.usesFallback.Load() {
		first, second = second, first
	}
	result := first.runInRegion(ctx, op)
	if second != nil && cannotConnect(result.Err) {
		if other := second.runInRegion(ctx, op); other.Err == nil || errors.As(other.Err, new(minio.ErrorResponse)) {
			result = other
			s.usesFallback.Store(second == s.fallback && other.Err == nil) // a policy may allow only the VPC endpoint
		}
	}
	if result.Err != nil {
		result = core.BucketResult{Err: fmt.Errorf("%s %q in %s: %w", op.Kind, op.Key, s.location,
			classify(op.Kind, result.Err))}
	}
	op.BucketResult = result
}

func cannotConnect(err error) bool {
	var failed *net.OpError
	return errors.As(err, &failed) && failed.Op == "dial"
}

func (s *Store) runInRegion(ctx context.Context, op *core.BucketOp) core.BucketResult {
	result := s.run(ctx, op)
	// Without the permission GetBucketLocation, only a rejected request reveals the bucket's region.
	if region := correctRegion(result.Err); region != "" && s.options.Region == "" && s.useRegion(region) == nil {
		return s.run(ctx, op)
	}
	return result
}

func (s *Store) run(ctx context.Context, op *core.BucketOp) (result core.BucketResult) {
	switch op.Kind {
	case core.BucketPut:
		result.Err = s.put(ctx, op, checksum(op.Data))
	case core.BucketGet:
		result = s.get(ctx, op)
	case core.BucketList:
		result = s.list(ctx, op)
	case core.BucketDelete:
		result.Err = s.client.Load().RemoveObject(ctx, s.bucket, s.prefix+op.Key, minio.RemoveObjectOptions{})
		if minio.ToErrorResponse(result.Err).Code == minio.NoSuchKey {
			result.Err = nil
		}
	}
	return result
}

// correctRegion returns the bucket's region if err says that the request went to another one.
func correctRegion(err error) string {
	response := minio.ToErrorResponse(err)
	if !isWrongRegion(response) || strings.Trim(response.Region, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return ""
	}
	return response.Region
}

func isWrongRegion(response minio.ErrorResponse) bool {
	return response.StatusCode/100 == 3 || response.Code == minio.AuthorizationHeaderMalformed ||
		response.Code == minio.InvalidRegion || response.Code == "IllegalLocationConstraintException"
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
	case correctRegion(response) != "":
		advice = "set remote.region to " + response.Region + ", and check remote.endpoint"
	case isWrongRegion(response):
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
