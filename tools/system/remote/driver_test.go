package remote

import (
	"context"
	"encoding/pem"
	"errors"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket"
	"github.com/pulsemq/pulsemq/segment/bucket/buckettest"
	"github.com/pulsemq/pulsemq/segment/bucket/s3"
	"github.com/pulsemq/pulsemq/tools/system/process/s3test"
)

func open(t *testing.T, c core.RemoteConfig) bucket.Store {
	t.Helper()
	store, err := s3.Open(&c)
	if err != nil {
		t.Fatal(err)
	}
	return store
}

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestDriver(t *testing.T) {
	server := s3test.Start(t)
	t.Run("Conformance", func(t *testing.T) {
		buckettest.Conformance(t, func(t *testing.T) bucket.Store { return open(t, server.Config(t.Name())) })
	})
	t.Run("WrongSettings", func(t *testing.T) { wrongSettings(t, server) })
	t.Run("TLS", func(t *testing.T) { overTLS(t, server) })
}

// TestDriverWithRclone shows that the driver doesn't depend on the habits of one server.
func TestDriverWithRclone(t *testing.T) {
	server := s3test.StartRclone(t)
	t.Run("Conformance", func(t *testing.T) {
		// If keys in one directory are written and deleted concurrently, rclone responds with
		// InternalError, or reports a new object as empty. TestDriver covers that case.
		buckettest.Conformance(t, func(t *testing.T) bucket.Store { return open(t, server.Config(t.Name())) },
			"Concurrent")
	})
	t.Run("WrongSettings", func(t *testing.T) { wrongSettings(t, server) })
}

func wrongSettings(t *testing.T, server *s3test.Server) {
	wrongKey := server.Config("kept")
	wrongKey.Credentials = writeFile(t, "[default]\naws_access_key_id = test-key\naws_secret_access_key = not-the-secret\n")
	right := open(t, server.Config("kept"))
	put := core.BucketOp{Kind: core.BucketPut, Key: "object", Data: [][]byte{[]byte("data")}}
	if right.Do(context.Background(), &put); put.Err != nil {
		t.Fatal(put.Err)
	}
	for _, op := range []core.BucketOp{put, {Kind: core.BucketGet, Key: "object", Data: [][]byte{{0}}},
		{Kind: core.BucketList}, {Kind: core.BucketDelete, Key: "object"}} {
		open(t, wrongKey).Do(context.Background(), &op)
		if !errors.Is(op.Err, core.ErrBucketDenied) || !strings.Contains(op.Err.Error(), "remote.credentials") ||
			strings.Contains(op.Err.Error(), "not-the-secret") {
			t.Errorf("%s with a wrong secret: got %v, want a denial that names the setting", op.Kind, op.Err)
		}
	}
	wrongBucket, list := server.Config(""), core.BucketOp{Kind: core.BucketList}
	wrongBucket.URL = "s3://no-such-bucket"
	if open(t, wrongBucket).Do(context.Background(), &list); !errors.Is(list.Err, core.ErrBucketDenied) ||
		!strings.Contains(list.Err.Error(), "remote.url") {
		t.Errorf("listing a missing bucket: got %v, want a denial that names the setting", list.Err)
	}
	if results := bucket.Check(context.Background(), open(t, wrongBucket)); len(results) != 1 || results[0].Err == nil {
		t.Errorf("checking a missing bucket: got %v, want a failure before the first put", results)
	}
	if right.Do(context.Background(), &list); len(list.Keys) != 1 {
		t.Errorf("the bucket has %v, want the one object (%v)", list.Keys, list.Err)
	}
}

func overTLS(t *testing.T, server *s3test.Server) {
	front := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server.Address}))
	defer front.Close()
	c := server.Config("tls")
	c.Endpoint = front.URL
	if err := bucket.Check(context.Background(), open(t, c))[0].Err; err == nil || !strings.Contains(err.Error(), "remote.ca") {
		t.Errorf("with an unknown certificate authority: got %v, want an error that names remote.ca", err)
	}
	c.CA = writeFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw})))
	for _, result := range bucket.Check(context.Background(), open(t, c)) {
		if result.Err != nil {
			t.Errorf("%s: %v", result.Name, result.Err)
		}
	}
}
