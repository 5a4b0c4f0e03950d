package process

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// pollPauseMax bounds the pause between two reads. The pause starts at a millisecond and grows.
const pollPauseMax = 100 * time.Millisecond

// notYet describes a state that is possible, but is not the one that the caller waits for.
type notYet string

func (e notYet) Error() string { return string(e) }

// Want returns nil if reached is true. Otherwise it returns an error that makes Poll read again, and
// that describes the current state if the time runs out.
func Want(reached bool, format string, args ...any) error {
	if reached {
		return nil
	}
	return notYet(fmt.Sprintf(format, args...))
}

// Poll calls read until it returns nil. It calls read again only after an error from Want or one of
// the tolerated errors, and returns any other error at once. read must not change anything.
func Poll(ctx context.Context, limit time.Duration, read func() error, tolerated ...error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for pause := time.Millisecond; ; pause = min(pause+pause/2, pollPauseMax) {
		err := read()
		if err == nil || !isTolerated(err, tolerated) {
			return err
		}
		select {
		case <-ctx.Done():
			// The error is not wrapped, so that an outer Poll fails instead of waiting again.
			return fmt.Errorf("gave up (the limit is %v): %v", limit, err)
		case <-time.After(pause):
		}
	}
}

// isTolerated is like errors.Is, except that one tolerated error doesn't excuse others that are
// joined with it.
func isTolerated(err error, tolerated []error) bool {
	for inner := err; inner != nil; inner = errors.Unwrap(inner) {
		if joined, ok := inner.(interface{ Unwrap() []error }); ok {
			return !slices.ContainsFunc(joined.Unwrap(), func(e error) bool { return !isTolerated(e, tolerated) })
		}
	}
	return errors.As(err, new(notYet)) ||
		slices.ContainsFunc(tolerated, func(target error) bool { return errors.Is(err, target) })
}
