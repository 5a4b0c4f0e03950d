package s3

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"slices"
	"sync"

	"github.com/minio/minio-go/v7"

	"github.com/pulsemq/pulsemq/core"
)

// hashing limits the checksums that are computed at once. Each takes a CPU for tens of milliseconds, so a
// burst of uploads could otherwise keep the shards and reactors from running.
var hashing = make(chan struct{}, max(runtime.NumCPU()/2, 1))

// checksum returns the value of the Content-MD5 header. Of the checksums that S3 defines, it is the
// only one that all compatible servers verify.
func checksum(data [][]byte) string {
	hashing <- struct{}{}
	defer func() { <-hashing }()
	hash := md5.New()
	for _, part := range data {
		hash.Write(part)
	}
	return base64.StdEncoding.EncodeToString(hash.Sum(nil))
}

func (s *Store) put(ctx context.Context, op *core.BucketOp, sum string) error {
	body := &requestBody{parts: slices.Clone(op.Data)}
	defer body.detach()
	_, err := s.client.Load().PutObject(ctx, s.bucket, s.prefix+op.Key, body, int64(op.DataBytes()), sum, "",
		minio.PutObjectOptions{DisableContentSha256: true, ContentType: "application/octet-stream"})
	return err
}

// CheckChecksums sends an object with a wrong checksum, and returns an error unless it is rejected.
func (s *Store) CheckChecksums(ctx context.Context, key string) error {
	err := s.put(ctx, &core.BucketOp{Key: key, Data: [][]byte{[]byte("corrupt")}}, checksum([][]byte{[]byte("intact")}))
	switch {
	case err == nil:
		return errors.New("the server stored an object with a wrong Content-MD5, so it would not notice a corrupt upload")
	case minio.ToErrorResponse(err).StatusCode != http.StatusBadRequest:
		return fmt.Errorf("the server should reject a wrong Content-MD5 with status 400: %w",
			classify(core.BucketPut, err))
	}
	return nil
}

// requestBody reads a put's data until it is detached. The HTTP client may still read a body after
// the request has failed, and by then the memory may hold something else.
type requestBody struct {
	mu       sync.Mutex
	parts    net.Buffers
	detached bool
}

// Read returns the next bytes of the data.
func (b *requestBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.detached {
		return 0, context.Canceled
	}
	return b.parts.Read(p)
}

func (b *requestBody) detach() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.detached = true
}
