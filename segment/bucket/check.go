package bucket

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// CheckResult is the outcome of one step of Check.
type CheckResult struct {
	Name string
	Took time.Duration
	Err  error
}

// checksummer is a store that sends a checksum with each put.
type checksummer interface {
	// CheckChecksums sends an object with a wrong checksum, and returns an error unless it is rejected.
	CheckChecksums(ctx context.Context, key string) error
}

// Check tests whether a bucket does everything that a broker relies on. It touches only a few
// objects under a new random prefix, and deletes them. It stops at the first failure.
func Check(ctx context.Context, store Store) []CheckResult {
	c := &check{ctx: ctx, store: store, prefix: "check-" + rand.Text() + "/", body: make([]byte, 256<<10)}
	_, _ = rand.Read(c.body) // crypto/rand does not fail
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		c.keys = append(c.keys, c.prefix+name)
	}
	type step struct {
		name string
		run  func() error
	}
	steps := []step{{"exists", c.exists}, {"put", c.put}, {"get", c.get}, {"list", c.list}}
	if s, ok := store.(checksummer); ok {
		steps = append(steps, step{"checksum", func() error { return c.checksum(s) }})
	}
	var results []CheckResult
	for _, s := range append(steps, step{"delete", c.delete}) {
		began := time.Now()
		err := s.run()
		if results = append(results, CheckResult{s.name, time.Since(began), err}); err != nil {
			_ = c.removeStored() // the first failure is the one to report
			break
		}
	}
	return results
}

type check struct {
	ctx    context.Context
	store  Store
	prefix string
	keys   []string
	stored int // how many of the keys exist
	body   []byte
}

func (c *check) do(op core.BucketOp) *core.BucketOp {
	c.store.Do(c.ctx, &op)
	return &op
}

// exists comes before any put, because some servers create a missing bucket for a put.
func (c *check) exists() error {
	return c.do(core.BucketOp{Kind: core.BucketList, Key: c.prefix, Limit: 1}).Err
}

func (c *check) put() error {
	for _, key := range c.keys {
		if err := c.do(core.BucketOp{Kind: core.BucketPut, Key: key, Data: [][]byte{c.body}}).Err; err != nil {
			return err
		}
		c.stored++
	}
	return nil
}

func (c *check) get() error {
	const position = 70_000
	part := make([]byte, 100_000)
	op := c.do(core.BucketOp{Kind: core.BucketGet, Key: c.keys[0], Position: position, Data: [][]byte{part}})
	if op.Err == nil && !bytes.Equal(part[:op.Bytes], c.body[position:position+len(part)]) {
		return errors.New("reading a part of an object returned the wrong bytes")
	}
	return op.Err
}

func (c *check) list() error {
	var listed []string
	for after, more := "", true; more && len(listed) <= len(c.keys); {
		op := c.do(core.BucketOp{Kind: core.BucketList, Key: c.prefix, After: after, Limit: 2})
		if op.Err != nil {
			return op.Err
		}
		for _, entry := range op.Keys {
			listed, after = append(listed, entry.Key), entry.Key
		}
		more = op.More && len(op.Keys) > 0
	}
	if !slices.Equal(listed, c.keys) {
		return fmt.Errorf("listing %d keys in pages of 2 returned %q; PulseMQ needs complete, sorted lists, so this server is unsafe",
			len(c.keys), listed)
	}
	return nil
}

// checksum uses a new key, because Cloudflare R2 and Google Cloud Storage allow only one write per second to a key.
func (c *check) checksum(s checksummer) error {
	key := c.prefix + "checksum"
	err := s.CheckChecksums(c.ctx, key)
	if err != nil {
		c.do(core.BucketOp{Kind: core.BucketDelete, Key: key}) // the server may have stored the object
	}
	return err
}

func (c *check) removeStored() error {
	for ; c.stored > 0; c.stored-- {
		if err := c.do(core.BucketOp{Kind: core.BucketDelete, Key: c.keys[c.stored-1]}).Err; err != nil {
			return fmt.Errorf("%w; delete %s yourself", err, c.prefix)
		}
	}
	return nil
}

func (c *check) delete() error {
	if err := c.removeStored(); err != nil {
		return err
	}
	switch err := c.do(core.BucketOp{Kind: core.BucketGet, Key: c.keys[0], Data: [][]byte{make([]byte, 1)}}).Err; {
	case err == nil:
		return errors.New("a deleted object can still be read")
	case !errors.Is(err, core.ErrObjectMissing):
		return fmt.Errorf("reading a deleted object should report that it is missing: %w", err)
	}
	return nil
}
