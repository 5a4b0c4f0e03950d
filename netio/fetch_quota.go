package netio

// A principal's readers share its fetch quota. While the principal is over the quota, a reader waits until the
// debt that it found is paid, and then gets a turn. That can take seconds, and a worker may get only one job per
// turn. So a light reader, which uses little of the quota, doesn't wait. Its bytes still count, and delay the
// other readers.

const (
	// A reader is light while it uses at most 1/lightReaderDivisor of the quota. The value leaves a margin
	// below the share that each of a dozen busy readers gets.
	lightReaderDivisor = 16
	// Light readers together skip the wait for at most 1/lightTotalDivisor of the quota. More connections
	// therefore neither raise a principal's rate nor stop its other readers.
	lightTotalDivisor = 2
)

// QuotaReader is the fetch quota's state for one subscription, or for one connection's fetches.
type QuotaReader struct {
	own     bucket // at the rate of a light reader
	turnAt  int64  // when the reader's wait ends, or 0 if it is not waiting
	turnNow int64  // the Reactor.Now of its last turn, which ends with that event or with a charge
	skipped bool   // it was last allowed to read because it is light
}

// FetchQuota returns the batch bytes per second that the principal may read, or 0 for no limit.
func (c *Conn) FetchQuota() uint64 { return c.Principal.quota.FetchBytes }

// ChargeFetch charges a fetch's batch bytes to the quota. SendRecords charges its own batches.
func (c *Conn) ChargeFetch(bytes int) { c.chargeReader(&c.throttle.fetches, bytes) }

func (c *Conn) chargeReader(reader *QuotaReader, bytes int) {
	rate := c.FetchQuota()
	if rate == 0 {
		return
	}
	meter, now := c.Principal.meter, c.reactor.now
	meter.fetch.charge(now, bytes, rate)
	reader.own.charge(now, bytes, max(1, rate/lightReaderDivisor))
	if bytes > 0 {
		reader.turnNow = 0
	}
	if reader.skipped {
		meter.lightFetch.charge(now, bytes, max(1, rate/lightTotalDivisor))
	}
}

// overFetchQuota reports whether a reader must stop fetching until its session's Resume is called.
func (c *Conn) overFetchQuota(reader *QuotaReader) bool {
	if c.FetchQuota() == 0 {
		return false
	}
	r, t := c.reactor, &c.throttle
	delay := reader.delay(c.Principal.meter, r.now)
	if delay <= 0 {
		return false
	}
	if !t.reading {
		t.reading, t.resumeAt = true, r.now+delay
		r.Stats.Throttled++
	}
	t.resumeAt = min(t.resumeAt, r.now+delay)
	return true
}

// delay returns the nanoseconds until the reader should ask again. Zero or less means that it may read now.
func (q *QuotaReader) delay(m *meter, now int64) int64 {
	debt := m.fetch.debt(now)
	if debt <= 0 || q.turnNow == now || q.turnAt != 0 && q.turnAt <= now {
		q.turnAt, q.turnNow, q.skipped = 0, now, false
		// A reader that has finished its backlog soon counts as light again.
		q.own.limitDebt(now, quotaBurst)
		return 0
	}
	lightDebt := max(q.own.debt(now), m.lightFetch.debt(now))
	if lightDebt <= 0 {
		q.skipped = true
		return 0
	}
	if q.turnAt == 0 {
		q.turnAt = now + debt
	}
	return min(q.turnAt-now, lightDebt)
}
