package limit

import "time"

// Burst is how much unused time a bucket can save up as tokens. It is longer than the delay of a
// late timer, so that late timers do not keep a group below its configured rate.
const Burst = 50 * time.Millisecond

// Bucket is a token bucket, kept as the time at which its next token is due.
type Bucket struct{ Due int64 }

// Tokens returns the number of tokens available now.
func (b *Bucket) Tokens(now, interval int64) int {
	if b.Due > now {
		return 0
	}
	return int(min(now-b.Due, int64(Burst))/interval) + 1
}

// Take consumes tokens, which must be available.
func (b *Bucket) Take(now, interval int64, tokens int) {
	b.Due = max(b.Due, now-int64(Burst)) + int64(tokens)*interval
}

// Refund puts back tokens that were not used.
func (b *Bucket) Refund(interval int64, tokens int) { b.Due -= int64(tokens) * interval }

// Full reports whether the bucket has refilled completely.
func (b *Bucket) Full(now int64) bool { return b.Due <= now-int64(Burst) }
