package operate

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Limits on the cost of one search response.
const (
	searchTime          = 2 * time.Second
	searchBytes         = 32 << 20 // bytes read
	searchShownBytes    = 4 << 20
	searchPartitionsMax = 256

	chunkRecordsMax = 8192
	chunkShownBytes = 256 << 10 // less if all partitions together would exceed searchShownBytes
)

// Search scans a topic's records, merging its partitions by timestamp.
type Search struct {
	Topic     string
	Partition int64 // or AllPartitions
	From      Position
	Backward  bool
	Cursor    string // from an earlier result; overrides From
	Filter    Filter
	Limit     int
}

// Found is one page of search results.
type Found struct {
	Items   []Message  `json:"items"`
	Looked  int64      `json:"looked" doc:"The number of messages scanned for this response."`
	Reached *time.Time `json:"reached,omitempty" doc:"The timestamp of the last message scanned."`
	Left    int64      `json:"left" doc:"The number of offsets left to scan."`
	Next    string     `json:"next,omitempty" doc:"Pass this cursor as the after parameter to continue. Absent on the last page."`
}

// scan is a search's state for one partition. Positions are between records: position n is just
// before offset n.
type scan struct {
	partition uint32
	done      int64 // position up to which records have been merged
	read      int64 // position up to which records are buffered in ahead
	end       int64
	chunk     int64 // number of offsets in the next read
	room      int   // maximum bytes of messages in ahead
	ahead     []scanned
}

type scanned struct {
	offset  int64
	time    time.Time
	message *Message // nil if the filter excludes it
	bytes   int      // size of message
}

// Run searches until it finds Limit messages, exhausts its budget, or reaches the end.
func (s *Search) Run(ctx context.Context, c *pulsemq.Client) (Found, error) {
	scans, err := s.begin(ctx, c.Admin())
	if err != nil {
		return Found{}, err
	}
	found := Found{Items: []Message{}}
	deadline, read, shown := time.Now().Add(searchTime), 0, 0
merge:
	for len(found.Items) < s.Limit && shown < searchShownBytes {
		var next *scan
		for _, p := range scans {
			for began := p.read; len(p.ahead) == 0 && p.read != p.end; {
				advanced := found.Looked > 0 || p.read != began // for example, past expired records
				if advanced && (read >= searchBytes || time.Now().After(deadline)) {
					break merge
				}
				n, err := s.fill(ctx, c, p)
				if read += n; err != nil {
					return Found{}, err
				}
			}
			if len(p.ahead) > 0 &&
				(next == nil || p.ahead[0].time.Before(next.ahead[0].time) != s.Backward) {
				next = p
			}
		}
		if next == nil {
			break
		}
		r := &next.ahead[0]
		if next.ahead, next.done = next.ahead[1:], r.offset; !s.Backward {
			next.done++
		}
		found.Looked++
		if found.Reached = &r.time; r.message != nil {
			found.Items = append(found.Items, *r.message)
			shown += r.bytes
		}
	}
	found.Next, found.Left = cursorOf(scans)
	return found, nil
}

func (s *Search) begin(ctx context.Context, a *pulsemq.Admin) (scans []*scan, err error) {
	partitions, err := partitionsOf(ctx, a, s.Topic, s.Partition)
	if err != nil {
		return nil, err
	}
	if len(partitions) > searchPartitionsMax {
		return nil, Inputf("topic %s has %d partitions, but a search can cover at most %d; choose one partition", s.Topic,
			len(partitions), searchPartitionsMax)
	}
	positions, err := s.From.resolve(ctx, a, s.Topic, partitions)
	if err != nil {
		return nil, err
	}
	cursor := strings.Split(s.Cursor, ".")
	for i, p := range partitions {
		at, end := min(positions[p.Number], p.HighWatermark), p.HighWatermark
		if s.Cursor != "" && i < len(cursor) { // later partitions are newer than the cursor
			if at, err = strconv.ParseInt(cursor[i], 36, 64); err != nil {
				return nil, Inputf("%.40q is not a valid cursor; use the value of next from the previous response", s.Cursor)
			}
			at = min(max(at, p.LogStartOffset), p.HighWatermark)
		}
		if s.Backward {
			end = p.LogStartOffset
		}
		scans = append(scans, &scan{partition: p.Number, done: at, read: at, end: end,
			chunk: int64(s.Limit/len(partitions) + 1),
			room:  min(max(searchShownBytes/len(partitions), ShownBytesMax), chunkShownBytes)})
	}
	return scans, nil
}

// fill reads a partition's next chunk and returns the number of bytes read. Logs can only be read
// forward, so a backward search reads in chunks, which grow while records are small.
func (s *Search) fill(ctx context.Context, c *pulsemq.Client, p *scan) (read int, err error) {
	p.done = p.read
	base, next := p.read, min(p.read+p.chunk, p.end)
	if s.Backward {
		base, next = max(p.read-p.chunk, p.end), p.read
	}
	shown := 0
	err = readRange(ctx, c, s.Topic, p.partition, base, next, func(r *pulsemq.Record) bool {
		one := scanned{offset: r.Offset, time: jsonTime(r.Timestamp)}
		if read += recordBytes(r); s.Filter.Holds(r) {
			one.message, one.bytes = new(NewMessage(r, ShownBytesMax)),
				min(recordBytes(r), ShownBytesMax)
		}
		p.ahead = append(p.ahead, one)
		// If the buffer is too large, drop the records that would be merged last. The next chunk
		// rereads them.
		for shown += one.bytes; shown > p.room; p.ahead = p.ahead[1:] {
			if !s.Backward {
				next = r.Offset + 1
				return false
			}
			shown, base = shown-p.ahead[0].bytes, p.ahead[0].offset+1
			p.ahead[0].message = nil
		}
		return true
	})
	if p.read = next; s.Backward {
		p.read = base
		slices.Reverse(p.ahead)
	}
	if p.chunk = next - base; read < chunkShownBytes {
		p.chunk = min(4*p.chunk, chunkRecordsMax)
	}
	return read, err
}

func cursorOf(scans []*scan) (cursor string, left int64) {
	var positions []string
	for _, p := range scans {
		if len(p.ahead) == 0 {
			p.done = p.read
		}
		left += max(p.end-p.done, p.done-p.end)
		positions = append(positions, strconv.FormatInt(p.done, 36))
	}
	if left == 0 {
		return "", 0
	}
	return strings.Join(positions, "."), left
}
