package limit

import "time"

// Burst is how much unused time a bucket saves up. It is more than timers are late, so that the
// full rate is reached.
const Burst = 50 * time.Millisecond

// Bucket is a token bucket, kept as the time at which its next token is due.
type Bucket struct{ Due int64 }

// Tokens is how many can be taken now.
func (b *Bucket) Tokens(now, interval int64) int {
	if b.Due > now {
		return 0
	}
	return int(min(now-b.Due, int64(Burst))/interval) + 1
}

// Take takes tokens that are there.
func (b *Bucket) Take(now, interval int64, tokens int) {
	b.Due = max(b.Due, now-int64(Burst)) + int64(tokens)*interval
}

// Refund puts back tokens that were not used.
func (b *Bucket) Refund(interval int64, tokens int) { b.Due -= int64(tokens) * interval }

// Full says that the bucket is as good as a new one.
func (b *Bucket) Full(now int64) bool { return b.Due <= now-int64(Burst) }
