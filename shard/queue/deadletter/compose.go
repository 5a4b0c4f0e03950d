package deadletter

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// gatherBytesMax bounds the dead letters of one batch before compression, unless one alone is
	// larger.
	gatherBytesMax = 256 << 10

	// openingsMax bounds how often one Compose call starts iterating over a batch. Failures come in
	// any offset order, and each step backward restarts the iteration.
	openingsMax = 32
)

// Origin identifies the partition and group in which records failed.
type Origin struct {
	Topic     string
	Partition uint32
	Group     string
}

// Death describes a record that failed permanently.
type Death struct {
	Offset   int64
	Attempts uint32
	Reason   string // one word
	Text     string // the worker's error text
}

// Obstacle is why a record cannot become a dead letter.
type Obstacle uint8

const (
	// NoObstacle means that the record can be dead-lettered.
	NoObstacle Obstacle = iota
	// Gone means that compaction has removed the record.
	Gone
	// Damaged means that the batch is corrupt.
	Damaged
	// TooLarge means that the record exceeds the dead-letter topic's limit even without the error
	// text.
	TooLarge
	// Elsewhere means that the offset is not in the batches that were read.
	Elsewhere
)

// Composition is the result of Compose.
type Composition struct {
	// Batch holds the dead letters for the first Letters deaths, in order. It belongs to the
	// Composer and is valid until the next call to Compose.
	Batch   proto.Batch
	Letters int
	// Obstacle is why the first death produced no dead letter, or NoObstacle. Err has the details.
	Obstacle Obstacle
	Err      error
}

// Composer builds batches of dead letters. Reusing a Composer avoids most allocations.
type Composer struct {
	builder proto.BatchBuilder
	it      proto.RecordIterator
	headers []proto.Header

	source   [][]byte // each slice holds consecutive whole batches
	batch    proto.Batch
	done     int64 // the last offset of batch that the iterator has passed
	openings int
}

// Compose builds dead letters for as many leading deaths as fit in one batch. source holds the
// batches read from the records' partition. now is the dead letters' timestamp in Unix
// milliseconds. bytesMax is the dead-letter topic's batch size limit: if a record exceeds it with
// its provenance, the worker's error text is omitted.
func (c *Composer) Compose(source [][]byte, origin Origin, deaths []Death, now int64,
	bytesMax int) Composition {
	c.source, c.batch, c.openings = source, nil, 0
	defer func() { c.source, c.batch = nil, nil }()
	room := min(bytesMax, gatherBytesMax)
	for n := range deaths {
		obstacle, err := c.find(deaths[n].Offset)
		switch {
		case obstacle != NoObstacle && n == 0:
			return Composition{Obstacle: obstacle, Err: err}
		case obstacle != NoObstacle:
			return c.built(n)
		case n == 0:
			c.builder.Reset(c.batch.Codec())
		}
		letter := c.letter(origin, &deaths[n], now)
		large := c.builder.BytesWith(&letter) > room
		if large && n > 0 {
			return c.built(n)
		}
		if large {
			return c.alone(origin, &deaths[0], letter, bytesMax)
		}
		err = c.builder.Append(&letter)
		core.Assert(err == nil, "a small record must fit in a batch")
	}
	return c.built(len(deaths))
}

// letter returns the iterator's current record as a dead letter.
func (c *Composer) letter(origin Origin, d *Death, now int64) proto.Record {
	r := c.it.Record()
	p := Provenance{
		Topic: origin.Topic, Partition: origin.Partition, Offset: d.Offset,
		Timestamp: max(0, r.Timestamp), Group: origin.Group,
		Attempts: d.Attempts, Reason: d.Reason, Text: d.Text,
	}
	c.headers = p.AppendHeaders(c.headers[:0], r.Headers)
	return proto.Record{Timestamp: max(0, now), Key: r.Key, Value: r.Value, Headers: c.headers}
}

// alone makes a batch of one large record.
func (c *Composer) alone(origin Origin, d *Death, letter proto.Record, bytesMax int) Composition {
	for short := *d; ; short.Text = "" {
		c.builder.Reset(c.batch.Codec())
		err := c.builder.Append(&letter)
		if err == nil {
			var batch proto.Batch
			if batch, err = c.builder.Build(); err == nil && len(batch) <= bytesMax {
				return Composition{Batch: batch, Letters: 1}
			}
			if err == nil {
				err = fmt.Errorf("the message is %d bytes with its dead-letter headers, but the dead-letter topic allows at most %d (max.message.bytes)",
					len(batch), bytesMax)
			}
		}
		if short.Text == "" {
			return Composition{Obstacle: TooLarge, Err: err}
		}
		letter = c.letter(origin, &Death{Offset: d.Offset, Attempts: d.Attempts, Reason: d.Reason},
			letter.Timestamp)
	}
}

func (c *Composer) built(letters int) Composition {
	if letters == 0 {
		return Composition{}
	}
	batch, err := c.builder.Build()
	core.Assert(err == nil, "a batch of records can be built")
	return Composition{Batch: batch, Letters: letters}
}

// find moves the iterator to the record at an offset.
func (c *Composer) find(offset int64) (Obstacle, error) {
	if c.batch == nil || offset < c.batch.BaseOffset() || offset > c.batch.LastOffset() ||
		offset <= c.done {
		batch, err := c.covering(offset)
		if err != nil {
			return Damaged, err
		}
		if batch == nil || c.openings == openingsMax {
			return Elsewhere, fmt.Errorf("offset %d is not in the batches that were read",
				offset)
		}
		c.openings++
		c.batch, c.done = batch, batch.BaseOffset()-1
		if err := c.batch.ValidateCRC(); err != nil {
			return Damaged, err
		}
		if err := c.it.Reset(c.batch, core.DecompressedBytesMax); err != nil {
			return Damaged, err
		}
	}
	for c.it.Next() {
		c.done = c.it.Record().Offset
		if c.done == offset {
			return NoObstacle, nil
		}
		if c.done > offset {
			break
		}
	}
	if err := c.it.Err(); err != nil {
		return Damaged, err
	}
	return Gone, errGone
}

var errGone = errors.New("the message at this offset no longer exists")

// covering returns the batch that contains an offset, or nil.
func (c *Composer) covering(offset int64) (proto.Batch, error) {
	for _, rest := range c.source {
		for len(rest) > 0 {
			batch, behind, err := proto.NextBatch(rest)
			if err != nil {
				return nil, err
			}
			if offset >= batch.BaseOffset() && offset <= batch.LastOffset() {
				return batch, nil
			}
			rest = behind
		}
	}
	return nil, nil
}
