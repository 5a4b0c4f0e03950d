package main

import (
	"context"
	"io"
)

// interruptibleBytes is how much is read at a time.
const interruptibleBytes = 256 << 10

// interruptible is a reader whose Read returns when its context is done. A read from a terminal or
// pipe cannot be canceled, so it continues in a goroutine until the process exits.
type interruptible struct {
	ctx    context.Context
	chunks chan chunk
	free   chan []byte
	now    chunk
	rest   []byte
}

type chunk struct {
	buffer []byte
	length int
	err    error
}

func newInterruptible(ctx context.Context, in io.Reader) *interruptible {
	r := &interruptible{ctx: ctx, chunks: make(chan chunk), free: make(chan []byte, 2)}
	for range cap(r.free) {
		r.free <- make([]byte, interruptibleBytes)
	}
	go func() {
		for buffer := range r.free {
			n, err := in.Read(buffer)
			select {
			case r.chunks <- chunk{buffer, n, err}:
			case <-ctx.Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	return r
}

func (r *interruptible) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.now.err != nil {
			return 0, r.now.err
		}
		if r.now.buffer != nil {
			r.free <- r.now.buffer
			r.now = chunk{}
		}
		select {
		case r.now = <-r.chunks:
			r.rest = r.now.buffer[:r.now.length]
		case <-r.ctx.Done():
			return 0, r.ctx.Err()
		}
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
