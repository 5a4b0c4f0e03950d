package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// These tests cover servers that misbehave. tools/system/remote tests against a real one.

func serve(t *testing.T, handler http.HandlerFunc) *Store {
	t.Helper()
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	store, err := Open(&core.RemoteConfig{URL: "s3://archive/prefix", Endpoint: server.URL, Region: "us-east-1",
		Credentials: core.RemoteCredentialsEnv})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

func get(store *Store) error {
	op := core.BucketOp{Kind: core.BucketGet, Key: "key", Position: 10, Data: [][]byte{make([]byte, 10)}}
	store.Do(context.Background(), &op)
	return op.Err
}

func TestErrorsSayWhetherARetryCanHelp(t *testing.T) {
	for _, c := range []struct {
		status int
		code   string
		want   error // nil is a temporary error
	}{
		{404, "NoSuchKey", core.ErrObjectMissing}, {404, "NoSuchBucket", core.ErrBucketDenied},
		{403, "AccessDenied", core.ErrBucketDenied}, {400, "ExpiredToken", core.ErrBucketDenied},
		{403, "InvalidObjectState", core.ErrBucketDenied}, {503, "SlowDown", nil}, {500, "InternalError", nil},
		{400, "RequestTimeout", nil}, {429, "TooManyRequests", nil},
	} {
		err := get(serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>two\nlines</Message></Error>", c.code)
		}))
		if err == nil || strings.Contains(err.Error(), "\n") ||
			errors.Is(err, core.ErrObjectMissing) != (c.want == core.ErrObjectMissing) ||
			errors.Is(err, core.ErrBucketDenied) != (c.want == core.ErrBucketDenied) {
			t.Errorf("%d %s: got %q, want one line of the kind %v", c.status, c.code, err, c.want)
		}
	}
}

func TestAConnectionErrorNamesTheKeyOnce(t *testing.T) {
	err := get(serve(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	if err == nil || strings.Count(err.Error(), "key") != 1 {
		t.Errorf("got %v, want an error that has the key once", err)
	}
}

func TestWrongOrMissingBytesAreAnError(t *testing.T) {
	for want, contentRange := range map[string]string{"interrupted": "bytes 10-19/100",
		"does not support ranges": "", "invalid Content-Range": "bytes */100"} {
		err := get(serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
			w.Header().Set("Content-Length", "100")
			if contentRange != "" {
				w.Header().Set("Content-Range", contentRange)
				w.WriteHeader(http.StatusPartialContent)
			}
			_, _ = io.WriteString(w, "12345")
		}))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Content-Range %q: got %v, want %q", contentRange, err, want)
		}
	}
}

func TestListContinuesPastEmptyPages(t *testing.T) {
	store := serve(t, func(w http.ResponseWriter, r *http.Request) {
		page := "<IsTruncated>true</IsTruncated><NextContinuationToken>next</NextContinuationToken>" +
			"<Contents><Key>prefix/c/</Key></Contents>"
		if r.URL.Query().Get("continuation-token") == "next" {
			page = "<Contents><Key>prefix/c/a</Key></Contents>"
		}
		fmt.Fprintf(w, "<ListBucketResult>%s</ListBucketResult>", page)
	})
	op := core.BucketOp{Kind: core.BucketList, Key: "c/"}
	if store.Do(context.Background(), &op); op.Err != nil || op.More || len(op.Keys) != 1 || op.Keys[0].Key != "c/a" {
		t.Errorf("got %+v, want only c/a", op.BucketResult)
	}
}

func TestHungRequestsEndWithTheirContext(t *testing.T) {
	arrived, release := make(chan struct{}), make(chan struct{})
	store := serve(t, func(http.ResponseWriter, *http.Request) {
		arrived <- struct{}{}
		<-release
	})
	defer close(release)
	for kind := core.BucketPut; kind <= core.BucketDelete; kind++ {
		ctx, cancel := context.WithCancel(context.Background())
		go func() {
			<-arrived
			cancel()
		}()
		op := core.BucketOp{Kind: kind, Key: "key", Data: [][]byte{make([]byte, 8<<20)}}
		if store.Do(ctx, &op); !errors.Is(op.Err, context.Canceled) {
			t.Errorf("%s: got %v, want a canceled request", kind, op.Err)
		}
		clear(op.Data[0]) // the race detector notices if the driver still uses it
	}
}

func TestCredentialErrorsHideTheSecret(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_PROFILE", "")
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte("[default]\nhunter2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for source, want := range map[string]string{core.RemoteCredentialsEnv: "AWS_ACCESS_KEY_ID",
		file: "aws_secret_access_key", file + "-missing": "no such file"} {
		_, err := Open(&core.RemoteConfig{URL: "s3://archive", Endpoint: "http://127.0.0.1:1", Credentials: source})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q without the file's text", source, err, want)
		}
	}
}

func TestCredentialsFileIsReadAgain(t *testing.T) {
	t.Setenv("AWS_PROFILE", "")
	file := &credentialsFile{path: filepath.Join(t.TempDir(), "credentials")}
	for _, secret := range []string{"first", "second"} {
		text := "\ufeff[default]\r\naws_access_key_id=key\r\naws_secret_access_key=" + secret + "\r\n"
		if err := os.WriteFile(file.path, []byte(text), 0o600); err != nil || !file.IsExpired() {
			t.Fatalf("the file would not be read (%v)", err)
		}
		if value, err := file.Retrieve(); err != nil || value.SecretAccessKey != secret {
			t.Errorf("got %q, want %q (%v)", value.SecretAccessKey, secret, err)
		}
		file.readAt = file.readAt.Add(-rereadInterval)
	}
}
