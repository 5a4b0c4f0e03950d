package cold

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/lookup"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

// lookupsMax limits the lookups in progress. Beyond it, lookups get OVERLOADED.
const lookupsMax = 1024

// search is a lookup by timestamp. Each step descends from the manifest to the most promising block,
// which a worker then searches. Usually that block has the result. But the maximum timestamps that
// guide the descent may belong to records below the log start, so the search may have to try others.
type search struct {
	cache     *Cache
	partition *port.Partition
	query     lookup.Query
	best      segment.Lookup
	owner     port.ColdLookupOwner
	searched  map[blockRef]bool
	wait      port.DownloadWait

	// The block that a worker is searching.
	slab *core.Slab
	runs []run
	job  lookup.Job
}

// blockRef is a block of an object, or with the number whole, an entire object or page.
type blockRef struct {
	name   object.Name
	number int
}

const whole = -1

// Lookup looks for an offloaded record that answers a query better than the local log's result. The
// local lookup must come first, because records may be offloaded while it runs. Lookup may call the
// owner before it returns.
func (c *Cache) Lookup(p *port.Partition, q lookup.Query, local segment.Lookup, owner port.ColdLookupOwner) {
	q.Limit = p.OffloadedEnd()
	s := &search{cache: c, partition: p, query: q, best: local, owner: owner, searched: map[blockRef]bool{}}
	c.lookups++
	s.step()
}

// Downloaded continues the search.
func (s *search) Downloaded() { s.step() }

func (s *search) step() {
	c, p := s.cache, s.partition
	if p.Retired || s.owner.Expired() {
		s.finish(nil)
		return
	}
	s.query.First = p.Replica.LogStartOffset()
	block, err := s.descend(p.Manifest.Entries, nil)
	if d := port.PendingDownload(err); d != nil {
		s.wait.Await(d, s)
	} else if block == nil {
		s.finish(err)
	} else {
		s.searched[blockRef{block.entry.Name, block.number}] = true
		s.slab, s.runs = block.slab, block.runs
		s.slab.Retain()
		c.pinned++
		c.moveTo(&c.spent, block)
		c.jobs.Push(s)
		c.start()
	}
}

func (s *search) finish(err error) {
	s.cache.lookups--
	s.owner.ColdLookupDone(s.best, err)
}

// descend returns the next block to search below some entries, or nil if none can have a better record.
func (s *search) descend(entries object.Entries, parent *item) (*item, error) {
	for {
		i := s.choose(len(entries), func(i int) (blockRef, core.Offset, core.Offset, int64) {
			e := &entries[i]
			return blockRef{e.Name, whole}, e.Base, e.Next, e.MaxTimestamp
		})
		if i < 0 {
			return nil, nil
		}
		if s.cache.lookups > lookupsMax {
			return nil, errTooManyDownloads
		}
		index, err := s.cache.needIndex(s.partition.ID, &entries[i], parent)
		if err != nil {
			return nil, err
		}
		var block *item
		if index.header == nil {
			block, err = s.descend(index.page, index)
		} else {
			block, err = s.chooseBlock(index)
		}
		if err != nil {
			return nil, err
		}
		if block != nil {
			return block, nil
		}
		s.searched[blockRef{entries[i].Name, whole}] = true
	}
}

func (s *search) chooseBlock(header *item) (*item, error) {
	blocks := header.header.Blocks
	i := s.choose(len(blocks), func(i int) (blockRef, core.Offset, core.Offset, int64) {
		return blockRef{header.entry.Name, i}, blocks[i].Base, blocks[i].Next, blocks[i].MaxTimestamp
	})
	if i < 0 {
		return nil, nil
	}
	return s.cache.needBlock(header, i)
}

// choose returns the most promising of n places that have not been searched, or -1.
func (s *search) choose(n int, describe func(int) (at blockRef, base, next core.Offset, newest int64)) int {
	chosen, chosenNewest := -1, format.TimestampNone
	for i := range n {
		at, base, next, newest := describe(i)
		if next > s.query.First && base < s.query.Limit && newest > chosenNewest &&
			s.beatenBy(newest, base) && !s.searched[at] {
			if chosen, chosenNewest = i, newest; !s.query.Max {
				break
			}
		}
	}
	return chosen
}

// beatenBy reports whether a record would be a better result than the best so far.
func (s *search) beatenBy(timestamp int64, offset core.Offset) bool {
	none, earlier := s.best.Offset < 0, offset < s.best.Offset
	if s.query.Max {
		return none || timestamp > s.best.Timestamp || timestamp == s.best.Timestamp && earlier
	}
	return timestamp >= s.query.Timestamp && (none || earlier)
}

// Run searches a block's intact frames on a worker.
func (s *search) Run() {
	s.job = lookup.Job{Query: s.query, Decompress: s.cache.shard.Options.DecompressBudget}
	for _, r := range s.runs {
		for frames := s.slab.Bytes[r.position:r.end]; len(frames) > 0; {
			end := format.FrameHeaderBytes + format.DecodeFrameHeader(frames).Bytes
			s.job.Sources = append(s.job.Sources, lookup.Source{Batches: frames[format.FrameHeaderBytes:end]})
			frames = frames[end:]
		}
	}
	s.job.Run()
}

// Done keeps the block's record if it is the best so far, and continues the search.
func (s *search) Done() {
	c := s.cache
	c.running--
	c.pinned--
	s.slab.Release()
	if hit := &s.job.Hit; s.job.Found && s.beatenBy(hit.Timestamp, hit.Offset) {
		s.best = segment.Lookup{Offset: hit.Offset, Timestamp: hit.Timestamp, Epoch: hit.Epoch}
	}
	s.slab, s.runs, s.job = nil, nil, lookup.Job{}
	s.step()
	c.run()
}
