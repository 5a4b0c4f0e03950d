package s3

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/pulsemq/pulsemq/core"
)

// These tests follow Amazon's documented behavior. No request leaves the process.

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// amazonBucket returns a store whose bucket is in eu-west-1, and the hosts that it has sent requests
// to. The bucket's policy doesn't allow GetBucketLocation.
func amazonBucket(t *testing.T, remote core.RemoteConfig) (*Store, *[]string) {
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_DEFAULT_REGION", "")
	var hosts []string
	remote.URL, remote.Credentials = "s3://archive", core.RemoteCredentialsEnv
	store, err := open(&remote, roundTripper(func(r *http.Request) (*http.Response, error) {
		hosts = append(hosts, r.URL.Host)
		w := httptest.NewRecorder()
		switch {
		case r.URL.Query().Has("location"):
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, "<Error><Code>AccessDenied</Code></Error>")
		case !strings.Contains(r.URL.Host, "eu-west-1"):
			w.Header().Set("x-amz-bucket-region", "eu-west-1")
			w.WriteHeader(http.StatusMovedPermanently)
			fmt.Fprint(w, "<Error><Code>PermanentRedirect</Code></Error>")
		}
		return w.Result(), nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	return store, &hosts
}

func put(store *Store) error {
	op := core.BucketOp{Kind: core.BucketPut, Key: "key", Data: [][]byte{[]byte("data")}}
	store.Do(context.Background(), &op)
	return op.Err
}

func TestAHostWithOnlyIPv6UsesTheDualStackEndpoint(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	for _, endpoint := range []string{"", "https://s3.eu-west-1.amazonaws.com"} {
		var reachable, tried string
		remote := core.RemoteConfig{URL: "s3://archive", Endpoint: endpoint, Region: "eu-west-1", Credentials: core.RemoteCredentialsEnv}
		store, err := open(&remote, roundTripper(func(r *http.Request) (*http.Response, error) {
			family := "4"
			if strings.Contains(r.URL.Host, ".dualstack.") {
				family = "6"
			}
			if tried += family; family != reachable {
				return nil, &net.OpError{Op: "dial", Err: errors.New("network is unreachable")}
			}
			return httptest.NewRecorder().Result(), nil
		}))
		if err != nil {
			t.Fatal(err)
		}
		for i, step := range []struct{ reachable, want string }{{"", "46"}, {"4", "4"}, {"6", "46"}, {"6", "6"}, {"4", "64"}, {"4", "4"}} {
			reachable, tried = step.reachable, ""
			if err := put(store); (err == nil) != (reachable != "") || tried != step.want {
				t.Errorf("endpoint %q, step %d: tried %q and got %v, want to try %q", endpoint, i, tried, err, step.want)
			}
		}
	}
}

func TestRequestsReachTheBucketsRegionalEndpoint(t *testing.T) {
	const regional, dualStack = "s3.eu-west-1.amazonaws.com", "s3.dualstack.eu-west-1.amazonaws.com"
	for _, c := range []struct {
		remote          core.RemoteConfig
		awsRegion, want string
		requests        int
	}{
		{core.RemoteConfig{Region: "eu-west-1"}, "us-west-2", regional, 2},
		{core.RemoteConfig{Endpoint: "https://" + regional}, "", regional, 2},
		{core.RemoteConfig{Endpoint: "https://" + dualStack}, "", dualStack, 2},
		{core.RemoteConfig{}, "eu-west-1", regional, 2},
		{core.RemoteConfig{}, "us-west-2", regional, 3},
		{core.RemoteConfig{}, "", regional, 4},
	} {
		t.Setenv("AWS_REGION", c.awsRegion)
		store, hosts := amazonBucket(t, c.remote)
		err := errors.Join(put(store), put(store))
		if err != nil || len(*hosts) != c.requests || (*hosts)[c.requests-1] != "archive."+c.want {
			t.Errorf("%+v with AWS_REGION=%s: two puts went to %q (%v), want %d requests that end at %s",
				c.remote, c.awsRegion, *hosts, err, c.requests, c.want)
		}
	}
}

func TestAWrongRegionSettingIsReportedWithTheRightOne(t *testing.T) {
	store, _ := amazonBucket(t, core.RemoteConfig{Region: "us-west-2"})
	if err := put(store); !errors.Is(err, core.ErrBucketDenied) || !strings.Contains(err.Error(), "remote.region to eu-west-1") {
		t.Errorf("got %v, want the advice to use eu-west-1", err)
	}
}

func TestAProxys404IsNotAMissingObject(t *testing.T) {
	for _, page := range []string{"", "default backend - 404", "<html><body>Not Found</body></html>"} {
		store := serve(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, page, http.StatusNotFound) })
		for _, op := range []core.BucketOp{{Kind: core.BucketGet, Data: [][]byte{{0}}}, {Kind: core.BucketGet},
			{Kind: core.BucketDelete}} {
			op.Key = "key"
			if store.Do(context.Background(), &op); !errors.Is(op.Err, errForeignNotFound) {
				t.Errorf("%s of %d bytes with the page %q: got %v, want a temporary error", op.Kind,
					op.DataBytes(), page, op.Err)
			}
		}
	}
}

func TestAStalledDownloadIsSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int32
		server := roundTripper(func(r *http.Request) (*http.Response, error) {
			if attempts.Add(1) == 1 {
				<-r.Context().Done()
				return nil, r.Context().Err()
			}
			return httptest.NewRecorder().Result(), nil
		})
		request, began := httptest.NewRequest(http.MethodGet, "/key", nil), time.Now()
		request.Header.Set("Range", "bytes=0-9")
		response, err := hedgingTransport{deadlineTransport{server}}.RoundTrip(request)
		if err != nil || time.Since(began) != hedgeDelay {
			t.Fatalf("got %v after %v, want a response after %v", err, time.Since(began), hedgeDelay)
		}
		response.Body.Close()
	})
}

func TestOnlyAnUploadThatStallsTimesOut(t *testing.T) {
	for pause, want := range map[time.Duration]error{core.BucketDeadline / 2: nil,
		2 * core.BucketDeadline: context.DeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			server := roundTripper(func(r *http.Request) (*http.Response, error) {
				for err := error(nil); err != io.EOF; _, err = r.Body.Read(make([]byte, 1)) {
					if time.Sleep(pause); r.Context().Err() != nil {
						return nil, context.Cause(r.Context())
					}
				}
				return httptest.NewRecorder().Result(), nil
			})
			response, err := deadlineTransport{server}.RoundTrip(
				httptest.NewRequest(http.MethodPut, "/key", strings.NewReader("ten bytes.")))
			if err != want {
				t.Errorf("with %v between bytes: got %v, want %v", pause, err, want)
			} else if err == nil {
				response.Body.Close()
			}
		})
	}
}

// tokenService issues one set of keys that is valid for an hour, and then fails.
type tokenService struct {
	credentials.Static
	requests int
}

func (s *tokenService) IsExpired() bool { return true }

func (s *tokenService) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	if s.requests++; s.requests > 1 {
		return credentials.Value{}, errors.New("the service is down")
	}
	return credentials.Value{AccessKeyID: "key", Expiration: time.Now().Add(time.Hour)}, nil
}

func TestValidKeysOutlastAnOutageOfTheTokenService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := new(tokenService)
		source := credentials.New(&role{Provider: service})
		for second := range 3600 {
			if keys, err := source.GetWithContext(nil); err != nil || keys.AccessKeyID != "key" {
				t.Fatalf("after %d s: got %v, want the keys", second, err)
			}
			time.Sleep(time.Second)
		}
		if _, err := source.GetWithContext(nil); err == nil || service.requests > 62 {
			t.Errorf("got %v after %d requests, want an error once the keys have expired, and a request a minute",
				err, service.requests)
		}
	})
}

func TestAPrivateCADoesNotReplaceTheTokenServicesRoots(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	want, err := x509.SystemCertPool()
	r, roleErr := newRole(ca)
	if err != nil || roleErr != nil {
		t.Fatal(err, roleErr)
	}
	want.AddCert(server.Certificate())
	transport := r.Provider.(*credentials.IAM).Client.Transport.(deadlineTransport).RoundTripper.(*http.Transport)
	if !transport.TLSClientConfig.RootCAs.Equal(want) {
		t.Error("the token service must be checked against the system's roots and remote.ca")
	}
}
