package restore

import (
	"context"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
)

// Store runs requests to the bucket, and blocks until they have finished.
type Store interface {
	Do(context.Context, *core.BucketOp)
}

func do(ctx context.Context, store Store, op *core.BucketOp) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	store.Do(ctx, op)
	return op.Err
}

// list returns all keys with a prefix. If shallow is set, a directory counts as one key.
func list(ctx context.Context, store Store, prefix string, shallow bool) ([]core.BucketKey, error) {
	return listAfter(ctx, store, prefix, "", shallow)
}

// listAfter is like list, for the keys that sort after a key.
func listAfter(ctx context.Context, store Store, prefix, after string, shallow bool) (keys []core.BucketKey, _ error) {
	for ; ; after = keys[len(keys)-1].Key {
		op := &core.BucketOp{Kind: core.BucketList, Key: prefix, After: after, Shallow: shallow}
		if err := do(ctx, store, op); err != nil {
			return nil, err
		}
		if keys = append(keys, op.Keys...); !op.More || len(op.Keys) == 0 {
			return keys, nil
		}
	}
}

// get downloads an object whose size is known from a list or a manifest.
func get(ctx context.Context, store Store, key string, size, sizeMax int64) ([]byte, error) {
	if size <= 0 || size > sizeMax {
		return nil, fmt.Errorf("%w: it has %d bytes", object.ErrCorrupt, size)
	}
	b := make([]byte, size)
	op := &core.BucketOp{Kind: core.BucketGet, Key: key, Data: [][]byte{b}}
	err := do(ctx, store, op)
	return b[:op.Bytes], err
}

func put(ctx context.Context, store Store, key string, b []byte) error {
	return do(ctx, store, &core.BucketOp{Kind: core.BucketPut, Key: key, Data: [][]byte{b}})
}

// deleteKeys deletes keys, several at a time. It stops at the first error.
func deleteKeys(ctx context.Context, o Options, keys []core.BucketKey) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	o.Parallel.Do(len(keys), func(i int) {
		if err := do(ctx, o.Store, &core.BucketOp{Kind: core.BucketDelete, Key: keys[i].Key}); err != nil {
			cancel(err)
		}
	})
	return context.Cause(ctx)
}

func deletePrefix(ctx context.Context, o Options, prefix string) error {
	keys, err := list(ctx, o.Store, prefix, false)
	if err != nil {
		return err
	}
	return deleteKeys(ctx, o, keys)
}
