package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/minio/minio-go/v7"

	"github.com/pulsemq/pulsemq/core"
)

func (s *Store) get(ctx context.Context, op *core.BucketOp) core.BucketResult {
	wanted := int64(op.DataBytes())
	var options minio.GetObjectOptions
	if err := options.SetRange(op.Position, op.Position+max(wanted, 1)-1); err != nil {
		return core.BucketResult{Err: err}
	}
	body, info, header, err := s.client.Load().GetObject(ctx, s.bucket, s.prefix+op.Key, options)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return s.size(ctx, op.Key)
	} else if err != nil {
		return core.BucketResult{Err: err}
	}
	defer body.Close()
	first, last, size := int64(0), int64(0), info.Size
	if text := header.Get("Content-Range"); text != "" {
		if _, err := fmt.Sscanf(text, "bytes %d-%d/%d", &first, &last, &size); err != nil {
			return core.BucketResult{Err: fmt.Errorf("the server sent an invalid Content-Range, %q", printable(text))}
		}
	}
	if size < 0 || first != op.Position && op.Position < size {
		return core.BucketResult{Err: fmt.Errorf("%w: the server does not support ranges; check remote.endpoint",
			core.ErrBucketDenied)}
	}
	// A body that ends early is an error, so that a broken connection never looks like a short object.
	result, left := core.BucketResult{Size: size}, max(size-op.Position, 0)
	for _, part := range op.Data {
		n, err := io.ReadFull(body, part[:min(int64(len(part)), left)])
		if err != nil {
			return core.BucketResult{Err: fmt.Errorf("the download was interrupted: %w", err)}
		}
		result.Bytes, left = result.Bytes+n, left-int64(n)
	}
	return result
}

// size returns the result of a get that starts after the end of an object. A response to HEAD has no
// body, so its 404 could come from a proxy or a missing bucket. The next get finds out.
func (s *Store) size(ctx context.Context, key string) core.BucketResult {
	info, err := s.client.Load().StatObject(ctx, s.bucket, s.prefix+key, minio.StatObjectOptions{})
	if minio.ToErrorResponse(err).StatusCode == http.StatusNotFound {
		err = errors.New("the object was found by GET, but not by HEAD")
	}
	return core.BucketResult{Err: err, Size: info.Size}
}
