package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// The file meta/clock saves the state of core.SteadyClock, so that its time continues across
// restarts. One shard writes the file, and builds that don't know the file ignore it. If it is
// missing, the first wall clock reading is trusted.
//
// Its body is:
//
//	version u8 (1) | synced u8 | skipped i64 | for each era: from i64, to i64, ahead i64

const (
	clockVersion   = 1
	clockHeadBytes = 1 + 1 + 8
	clockEraBytes  = 3 * 8
)

// appendClock appends the body of meta/clock.
func appendClock(b []byte, p *core.ClockState) []byte {
	synced := byte(0)
	if p.Synced {
		synced = 1
	}
	b = binary.BigEndian.AppendUint64(append(b, clockVersion, synced), uint64(p.Skipped))
	for _, e := range p.Eras {
		b = binary.BigEndian.AppendUint64(b, uint64(e.From))
		b = binary.BigEndian.AppendUint64(b, uint64(e.To))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Ahead))
	}
	return b
}

func parseClock(b []byte) (p core.ClockState, err error) {
	if len(b) < clockHeadBytes || b[0] != clockVersion ||
		(len(b)-clockHeadBytes)%clockEraBytes != 0 ||
		len(b)-clockHeadBytes > core.ClockErasMax*clockEraBytes {
		return p, fmt.Errorf("%s (%d bytes) has an unsupported format; this build reads version %d",
			format.ClockPath, len(b), clockVersion)
	}
	p.Synced, p.Skipped = b[1] != 0, int64(binary.BigEndian.Uint64(b[2:]))
	for b = b[clockHeadBytes:]; len(b) > 0; b = b[clockEraBytes:] {
		p.Eras = append(p.Eras, core.ClockEra{From: int64(binary.BigEndian.Uint64(b)),
			To:    int64(binary.BigEndian.Uint64(b[8:])),
			Ahead: int64(binary.BigEndian.Uint64(b[16:]))})
	}
	return p, nil
}

// clockStart is the single reading that all shards' steady clocks start from, so that they agree.
type clockStart struct {
	known bool
	past  core.ClockState
	first core.ClockReading
	ahead atomic.Int64 // ClockEra.Ahead of the last era in meta/clock
}

// loadClock reads meta/clock. A failed read is an error, because a wrong system time would otherwise be trusted,
// and retention would delete messages early.
func (d *Dir) loadClock() error {
	c := &d.clock
	_, body, err := format.LoadMetaFile(d.fs, format.ClockPath)
	if readFailed(err) {
		return fmt.Errorf("cannot read the saved clock state; check the file's owner and restart the broker, and if that does not help, check the system time and remove %s: %w",
			format.ClockPath, err)
	}
	if err == nil {
		c.past, err = parseClock(body)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("the saved clock state is lost; trusting the current system time", "error", err)
	}
	if n := len(c.past.Eras); n > 0 {
		c.ahead.Store(c.past.Eras[n-1].Ahead)
	}
	return nil
}

// SteadyClock starts a shard's steady clock.
func (d *Dir) SteadyClock(port core.Clock, gapMax int64) (clock core.SteadyClock, gap,
	counted int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := &d.clock
	if !c.known {
		c.known = true
		c.first = core.ClockReading{Wall: port.Now(), Monotonic: port.Monotonic(),
			Synced: ClockSynced(port)}
	}
	return core.NewSteadyClock(c.past, c.first, gapMax)
}

// LatestTime returns the latest wall-clock time that this directory has seen. The time of this startup
// counts only if the downtime is plausible, as in core.NewSteadyClock. A period in which the clock had jumped
// ahead doesn't count once the clock has returned.
func (d *Dir) LatestTime(port core.Clock, gapMax int64) (latest int64) {
	clock, gap, counted := d.SteadyClock(port, gapMax)
	eras := clock.State(false).Eras
	if gap > counted && len(eras) > 1 {
		eras = eras[:len(eras)-1]
	}
	for i, era := range eras {
		if !returnedFrom(eras, i, gapMax) {
			latest = max(latest, era.To)
		}
	}
	return latest
}

// returnedFrom reports whether era i is far ahead of an earlier and a later era that agree with each other.
func returnedFrom(eras []core.ClockEra, i int, gapMax int64) bool {
	for _, before := range eras[:i] {
		for _, after := range eras[i+1:] {
			if apart := after.Ahead - before.Ahead; max(apart, -apart) <= gapMax && after.From >= before.To &&
				eras[i].Ahead-after.Ahead > gapMax {
				return true
			}
		}
	}
	return false
}

func ClockSynced(port core.Clock) bool {
	c, ok := port.(core.SyncedClock)
	return ok && c.Synced()
}

// SaveClock writes the clock's history to meta/clock and its copy.
func (d *Dir) SaveClock(past *core.ClockState) error {
	err := d.saveMeta(format.ClockPath, 0, appendClock(nil, past))
	if err == nil {
		d.clock.ahead.Store(past.Eras[len(past.Eras)-1].Ahead)
	}
	return err
}

// ClockAhead returns how far the wall clock was ahead of the steady clock (core.SteadyClock),
// according to the latest state saved on disk. It is safe for concurrent use.
func (d *Dir) ClockAhead() int64 { return d.clock.ahead.Load() }
