package deadletter

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// batchBytesMax bounds the dead letters of one batch before compression, unless one alone is
	// larger.
	batchBytesMax = 256 << 10

	// restartsMax bounds how often one Compose call starts iterating over a batch. Failures come in
	// any offset order, and each step backward restarts the iteration.
	restartsMax = 32
)

// Origin identifies the partition and group in which records failed.
type Origin struct {
	Topic     string
	Partition uint32
	Group     string
	// OwnTarget is true if the dead-letter topic is the group's own instead of the topic's.
	OwnTarget bool
}

// Failure describes a record that failed permanently.
type Failure struct {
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
	// Compacted means that compaction has removed the record.
	Compacted
	// Corrupt means that the batch is corrupt.
	Corrupt
	// TooLarge means that the record exceeds the dead-letter topic's limit even without the error
	// text.
	TooLarge
	// NotRead means that the offset is not in the batches that were read.
	NotRead
	// Looping means that the record has been dead-lettered HopsMax times in a row.
	Looping
)

// Result is the result of Compose.
type Result struct {
	// Batch holds the dead letters for the first Count failures, in order. It belongs to the
	// Composer and is valid until the next call to Compose.
	Batch proto.Batch
	Count int
	// Obstacle is why the first failure produced no dead letter, or NoObstacle. Err has the
	// details.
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
	restarts int
}

// Compose builds dead letters for as many leading failures as fit in one batch. source holds the
// batches read from the records' partition. now is the dead letters' timestamp in Unix
// milliseconds. bytesMax is the dead-letter topic's batch size limit: if a record exceeds it with
// its provenance, the worker's error text is omitted.
func (c *Composer) Compose(source [][]byte, origin Origin, failures []Failure, now int64,
	bytesMax int) Result {
	c.source, c.batch, c.restarts = source, nil, 0
	defer func() { c.source, c.batch = nil, nil }()
	room := min(bytesMax, batchBytesMax)
	for n := range failures {
		obstacle, err := c.find(failures[n].Offset)
		if obstacle == NoObstacle && origin.OwnTarget && hopsOf(c.it.Record().Headers, origin) >= HopsMax {
			obstacle, err = Looping, errLooping
		}
		switch {
		case obstacle != NoObstacle && n == 0:
			return Result{Obstacle: obstacle, Err: err}
		case obstacle != NoObstacle:
			return c.build(n)
		case n == 0:
			c.builder.Reset(c.batch.Codec())
		}
		record := c.deadLetter(origin, &failures[n], now)
		large := c.builder.BytesWith(&record) > room
		if large && n > 0 {
			return c.build(n)
		}
		if large {
			return c.buildSingle(origin, &failures[0], record, bytesMax)
		}
		err = c.builder.Append(&record)
		core.Assert(err == nil, "a small record must fit in a batch")
	}
	return c.build(len(failures))
}

// deadLetter returns the iterator's current record as a dead letter.
func (c *Composer) deadLetter(origin Origin, d *Failure, now int64) proto.Record {
	r := c.it.Record()
	p := Provenance{
		Topic: origin.Topic, Partition: origin.Partition, Offset: d.Offset,
		Timestamp: max(0, r.Timestamp), Group: origin.Group,
		Attempts: d.Attempts, Reason: d.Reason, Text: d.Text,
	}
	c.headers = p.AppendHeaders(c.headers[:0], r.Headers)
	if hops := hopsOf(r.Headers, origin); hops > 0 {
		c.headers = append(c.headers, proto.Header{Key: []byte(HeaderHops), Value: strconv.AppendUint(nil, hops+1, 10)})
	}
	return proto.Record{Timestamp: max(0, now), Key: r.Key, Value: r.Value, Headers: c.headers}
}

// buildSingle makes a batch of one large record.
func (c *Composer) buildSingle(origin Origin, d *Failure, record proto.Record, bytesMax int) Result {
	for short := *d; ; short.Text = "" {
		c.builder.Reset(c.batch.Codec())
		err := c.builder.Append(&record)
		if err == nil {
			var batch proto.Batch
			if batch, err = c.builder.Build(); err == nil && len(batch) <= bytesMax {
				return Result{Batch: batch, Count: 1}
			}
			if err == nil {
				err = fmt.Errorf("the message is %d bytes with its dead-letter headers, but the dead-letter topic allows at most %d (max.message.bytes)",
					len(batch), bytesMax)
			}
		}
		if short.Text == "" {
			return Result{Obstacle: TooLarge, Err: err}
		}
		record = c.deadLetter(origin, &Failure{Offset: d.Offset, Attempts: d.Attempts, Reason: d.Reason},
			record.Timestamp)
	}
}

func (c *Composer) build(count int) Result {
	if count == 0 {
		return Result{}
	}
	batch, err := c.builder.Build()
	core.Assert(err == nil, "a batch of records can be built")
	return Result{Batch: batch, Count: count}
}

// find moves the iterator to the record at an offset.
func (c *Composer) find(offset int64) (Obstacle, error) {
	if c.batch == nil || offset < c.batch.BaseOffset() || offset > c.batch.LastOffset() ||
		offset <= c.done {
		batch, err := c.covering(offset)
		if err != nil {
			return Corrupt, err
		}
		if batch == nil || c.restarts == restartsMax {
			return NotRead, fmt.Errorf("offset %d is not in the batches that were read",
				offset)
		}
		c.restarts++
		c.batch, c.done = batch, batch.BaseOffset()-1
		if err := c.batch.ValidateCRC(); err != nil {
			return Corrupt, err
		}
		if err := c.it.Reset(c.batch, core.DecompressedBytesMax); err != nil {
			return Corrupt, err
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
		return Corrupt, err
	}
	return Compacted, errCompacted
}

var (
	errCompacted = errors.New("the message at this offset no longer exists")
	errLooping   = errors.New("the message has been dead-lettered too many times in a row")
)

// covering returns the batch that contains an offset, or nil.
func (c *Composer) covering(offset int64) (proto.Batch, error) {
	for _, rest := range c.source {
		for len(rest) > 0 {
			batch, after, err := proto.NextBatch(rest)
			if err != nil {
				return nil, err
			}
			if offset >= batch.BaseOffset() && offset <= batch.LastOffset() {
				return batch, nil
			}
			rest = after
		}
	}
	return nil, nil
}
