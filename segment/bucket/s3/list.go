package s3

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// list runs on another goroutine so that it can be abandoned, because the library's call takes no
// context.
func (s *Store) list(ctx context.Context, op *core.BucketOp) core.BucketResult {
	request, done := *op, make(chan core.BucketResult, 1)
	go func() { done <- s.listPage(ctx, &request) }()
	select {
	case result := <-done:
		return result
	case <-ctx.Done():
		return core.BucketResult{Err: ctx.Err()}
	}
}

// listPage returns the first page that has keys. A server may send empty pages before the end.
func (s *Store) listPage(ctx context.Context, op *core.BucketOp) (result core.BucketResult) {
	var after, delimiter, token string
	if op.After != "" {
		after = s.prefix + op.After
	}
	if op.Shallow {
		delimiter = "/"
	}
	limit := min(cmp.Or(op.Limit, core.BucketListMax), core.BucketListMax)
	add := func(entry core.BucketKey) {
		var ours bool
		if entry.Key, ours = strings.CutPrefix(entry.Key, s.prefix); ours &&
			strings.HasPrefix(entry.Key, op.Key) && entry.Key > op.After {
			result.Keys = append(result.Keys, entry)
		}
	}
	for result.More = true; result.More && len(result.Keys) == 0; {
		page, err := s.client.Load().ListObjectsV2(s.bucket, s.prefix+op.Key, after, token, delimiter, limit)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return core.BucketResult{Err: err}
		}
		for _, object := range page.Contents {
			if !strings.HasSuffix(object.Key, "/") { // some tools create such keys to represent directories
				add(core.BucketKey{Key: object.Key, Size: object.Size, Modified: object.LastModified.UnixMilli()})
			}
		}
		for _, dir := range page.CommonPrefixes {
			add(core.BucketKey{Key: dir.Prefix})
		}
		result.More, token = page.IsTruncated, page.NextContinuationToken
	}
	slices.SortFunc(result.Keys, func(a, b core.BucketKey) int { return strings.Compare(a.Key, b.Key) })
	if len(result.Keys) > limit {
		result.Keys, result.More = result.Keys[:limit], true
	}
	return result
}
