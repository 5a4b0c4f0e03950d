package operate

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Default limits on the cost of a key sample.
const (
	KeyMessagesMax = 20_000
	KeysShownMax   = 1000

	keyTime = 5 * time.Second
	// keyReadersMax limits the partitions that are read concurrently.
	keyReadersMax    = 8
	keyShownBytesMax = 1 << 10
	// keyStepMin is how many offsets are read first, to learn how large their messages are.
	keyStepMin = 64
)

// KeySample counts the keys of a topic's newest messages.
//
// Reading a fixed number of messages per partition would make a key in a quiet partition look as
// hot as a key in a busy partition. So all partitions are sampled from the same point in time, and
// the counts of a partially read partition are scaled to its message count since then.
type KeySample struct {
	Topic     string
	Partition int64 // or AllPartitions
	Limit     int   // maximum keys in the result

	// Each sampled partition contributes at least one message, even if that exceeds these limits.
	Messages int64
	Bytes    int
	Time     time.Duration // no new partition is started after this long
}

// NewKeySample returns a KeySample with the default limits.
func NewKeySample(topic string, partition int64, limit int) KeySample {
	return KeySample{Topic: topic, Partition: partition, Limit: limit, Messages: KeyMessagesMax,
		Bytes: searchBytes, Time: keyTime}
}

// KeyShare is the frequency of a key in one partition.
type KeyShare struct {
	Key       *string `json:"key,omitempty" doc:"The key, if it is valid UTF-8. If both key and key_base64 are absent, the key is null."`
	KeyBase64 []byte  `json:"key_base64,omitempty"`
	Cut       bool    `json:"cut,omitempty" doc:"True if the key was truncated to 1 KiB for display."`

	Partition      uint32  `json:"partition"`
	Messages       int64   `json:"messages" doc:"The number of sampled messages with this key."`
	Share          float64 `json:"share" doc:"The key's share of the messages in all selected partitions, from 0 to 1."`
	PartitionShare float64 `json:"partition_share" doc:"The key's share of the messages in its partition, from 0 to 1."`
}

// Keys are the most frequent keys of a topic's newest messages.
type Keys struct {
	Topic  string     `json:"topic"`
	Items  []KeyShare `json:"items" doc:"The keys, largest share first."`
	Looked int64      `json:"looked" doc:"The number of messages sampled."`
	Of     int64      `json:"of" doc:"The number of recent messages that the sample represents. If only some of them were sampled (see looked), the shares are estimates."`
	Oldest *time.Time `json:"oldest,omitempty" doc:"The earliest timestamp in the sample."`
	Newest *time.Time `json:"newest,omitempty"`
	Unread int        `json:"unread_partitions" doc:"The number of low-traffic partitions skipped because the sample reached its time or size limit."`
	Ahead  bool       `json:"ahead,omitempty" doc:"True if some timestamps are in the future, so their partitions may be overrepresented."`
}

// stretch is the tail of a partition, [base, next), and the results of reading it.
type stretch struct {
	partition  uint32
	base, next int64

	keys           map[string]int64 // nil if the stretch was not read
	keyless        int64
	looked         int64
	messages       float64 // estimated total for the stretch
	oldest, newest time.Time
}

func offsetsIn(stretches []stretch) (offsets int64) {
	for _, p := range stretches {
		offsets += p.next - p.base
	}
	return offsets
}

// Run takes the sample.
func (s KeySample) Run(ctx context.Context, c *pulsemq.Client) (Keys, error) {
	begun := time.Now()
	partitions, err := partitionsOf(ctx, c.Admin(), s.Topic, s.Partition)
	if err != nil {
		return Keys{}, err
	}
	var stretches []stretch
	var stored uint64
	partitions = withTotalSizes(ctx, c.Admin(), s.Topic, partitions)
	for _, p := range partitions {
		if p.HighWatermark > p.LogStartOffset {
			stretches = append(stretches,
				stretch{partition: p.Number, base: p.LogStartOffset, next: p.HighWatermark})
			stored += p.SizeBytes
		}
	}
	if stored > uint64(s.Bytes) { // large messages: read fewer, but the newest
		fit := float64(offsetsIn(stretches)) * float64(s.Bytes) / float64(stored)
		s.Messages = min(s.Messages, int64(fit)+1)
	}
	switch {
	case offsetsIn(stretches) <= s.Messages:
	case len(stretches) == 1:
		stretches[0].base = stretches[0].next - s.Messages
	default:
		if stretches, err = s.newest(ctx, c.Admin(), stretches, begun.Add(s.Time/2)); err != nil {
			return Keys{}, err
		}
	}
	if err := s.read(ctx, c, stretches, begun.Add(s.Time)); err != nil {
		return Keys{}, err
	}
	return s.rank(stretches), nil
}

// newest picks a point in time after which the partitions hold between half and all of the wanted
// number of messages. There may be more if many share a millisecond, or fewer if the deadline
// passes.
func (s KeySample) newest(ctx context.Context, a *pulsemq.Admin, whole []stretch,
	deadline time.Time) ([]stretch, error) {
	last, err := s.lookUp(ctx, a, whole, pulsemq.OffsetMaxTimestamp())
	if err != nil {
		return nil, err
	}
	// early gives too many messages and late too few. Step back with growing steps, then bisect.
	early, late, step := int64(-1), int64(0), time.Second.Milliseconds()
	for _, o := range last {
		late = max(late, jsonTime(o.Timestamp).UnixMilli()+1)
	}
	many := whole
	for late-early > 1 {
		at := max(late-step, (early+late)/2)
		found, err := s.lookUp(ctx, a, whole, pulsemq.OffsetAtTime(time.UnixMilli(at)))
		if err != nil {
			return nil, err
		}
		var since []stretch
		for _, p := range whole {
			if o, has := found[p.partition]; has && o.Offset < p.next {
				p.base = max(p.base, o.Offset)
				since = append(since, p)
			}
		}
		switch n := offsetsIn(since); {
		case n > 0 && time.Now().After(deadline), n > s.Messages/2 && n <= s.Messages:
			return since, nil
		case n > s.Messages:
			early, many = at, since
		default:
			late, step = at, min(4*step, at)
		}
	}
	return many, nil
}

// lookUp omits partitions that have no matching record.
func (s KeySample) lookUp(ctx context.Context, a *pulsemq.Admin, stretches []stretch,
	spec pulsemq.OffsetSpec) (map[uint32]pulsemq.PartitionOffset, error) {
	var numbers []uint32
	for _, p := range stretches {
		numbers = append(numbers, p.partition)
	}
	offsets, err := a.ListOffsets(ctx, s.Topic, spec, numbers...)
	found := map[uint32]pulsemq.PartitionOffset{}
	for _, o := range offsets {
		if o.Err != nil {
			return nil, fmt.Errorf("partition %d: %w", o.Partition, o.Err)
		}
		if o.Found() {
			found[o.Partition] = o
		}
	}
	return found, err
}

// read divides the limits among the partitions. It reads the busiest first, because hot keys are
// most likely there.
func (s KeySample) read(ctx context.Context, c *pulsemq.Client, stretches []stretch,
	deadline time.Time) error {
	slices.SortStableFunc(stretches, func(a, b stretch) int {
		return cmp.Compare(b.next-b.base, a.next-a.base)
	})
	all, spent := float64(offsetsIn(stretches)), 0
	for some := range slices.Chunk(stretches, keyReadersMax) {
		var reading sync.WaitGroup
		var errs [keyReadersMax]error
		var sizes [keyReadersMax]int
		for i := range some {
			part := float64(some[i].next-some[i].base) / all
			reading.Go(func() { sizes[i], errs[i] = s.count(ctx, c, &some[i], part) })
		}
		reading.Wait()
		for _, size := range sizes {
			spent += size
		}
		if err := cmp.Or(errs[:]...); err != nil || spent >= s.Bytes || time.Now().After(deadline) {
			return err
		}
	}
	return nil
}

// count reads one partition and returns the number of bytes read. It works backward from the end,
// so the oldest messages are skipped if the budget runs out, as it can when compressed messages
// expand.
func (s KeySample) count(ctx context.Context, c *pulsemq.Client, p *stretch,
	part float64) (read int, err error) {
	first := max(p.base, p.next-int64(math.Ceil(part*float64(s.Messages))))
	allowed := int(part * float64(s.Bytes))
	p.keys = map[string]int64{}
	var offsets int64 // number of offsets scanned
	for base := p.next; base > first && read <= allowed && err == nil; {
		next := base
		base = max(first, base-max(keyStepMin, 1+offsets*int64(allowed-read)/int64(max(read, 1))))
		err = readRange(ctx, c, s.Topic, p.partition, base, next, func(r *pulsemq.Record) bool {
			p.add(r)
			if read += recordBytes(r); read > allowed {
				next = r.Offset + 1
			}
			return read <= allowed
		})
		offsets += next - base
	}
	// Not every offset has a message: some are compacted away, or have expired.
	p.messages = float64(p.looked) * float64(p.next-p.base) / float64(offsets)
	return read, err
}

func (p *stretch) add(r *pulsemq.Record) {
	at := jsonTime(r.Timestamp)
	if p.looked++; p.looked == 1 || at.Before(p.oldest) {
		p.oldest = at
	}
	if at.After(p.newest) {
		p.newest = at
	}
	if r.Key == nil {
		p.keyless++
	} else {
		p.keys[string(r.Key)]++
	}
}

func (s KeySample) rank(stretches []stretch) Keys {
	type counted struct {
		key      *string
		in       *stretch
		messages int64
	}
	response := Keys{Topic: s.Topic, Items: []KeyShare{}}
	var list []counted
	var all float64
	for i := range stretches {
		p := &stretches[i]
		if p.keys == nil {
			response.Unread++
			p.messages = float64(p.next - p.base)
		}
		if all += p.messages; p.looked == 0 {
			continue
		}
		response.Looked += p.looked
		if response.Oldest == nil || p.oldest.Before(*response.Oldest) {
			response.Oldest = &p.oldest
		}
		if response.Newest == nil || p.newest.After(*response.Newest) {
			response.Newest = &p.newest
		}
		if p.keyless > 0 {
			list = append(list, counted{nil, p, p.keyless})
		}
		for key, messages := range p.keys {
			list = append(list, counted{&key, p, messages})
		}
	}
	response.Of = int64(math.Round(all))
	response.Ahead = response.Newest != nil && time.Until(*response.Newest) > time.Second
	share := func(k counted) float64 {
		return float64(k.messages) * (k.in.messages / float64(k.in.looked)) / all
	}
	text := func(k counted) string { return *cmp.Or(k.key, new("")) }
	slices.SortStableFunc(list, func(a, b counted) int {
		return cmp.Or(cmp.Compare(share(b), share(a)), cmp.Compare(a.in.partition, b.in.partition),
			strings.Compare(text(a), text(b)))
	})
	for _, k := range list[:min(len(list), s.Limit)] {
		var m Message
		if k.key != nil {
			m = NewMessage(&pulsemq.Record{Key: append([]byte{}, *k.key...)}, keyShownBytesMax)
		}
		response.Items = append(response.Items, KeyShare{Key: m.Key, KeyBase64: m.KeyBase64,
			Cut: m.Cut, Partition: k.in.partition, Messages: k.messages, Share: share(k),
			PartitionShare: float64(k.messages) / float64(k.in.looked)})
	}
	return response
}
