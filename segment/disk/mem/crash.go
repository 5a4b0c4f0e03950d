package mem

import (
	"cmp"
	"maps"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// Fate controls what a power failure does to data that is not durable.
type Fate uint8

const (
	// FateRandom keeps or drops each piece at random.
	FateRandom Fate = iota
	// FateDrop loses all unsynced data.
	FateDrop
	// FateKeep keeps all unsynced data.
	FateKeep
)

// CrashOptions controls how a power failure treats data that is not durable.
type CrashOptions struct {
	// Data is the fate of written and not synced content.
	Data Fate
	// Entries is the fate of creates, renames and unlinks without a SyncDir.
	Entries Fate
	// InFlight is the fate of operations that were submitted but not yet returned by Reap. If such
	// an operation is kept, it takes effect, but its completion is never reported.
	InFlight Fate
	// SectorBytes is the disk's atomic write size, 512 or 4096. Zero means 512.
	SectorBytes int
}

// Crash returns a copy of the file system as it would be after a power failure. The seed drives
// FateRandom. The original is unchanged, so one state can be crashed in many ways. Faults and the
// limits on capacity and file size are not copied.
func (s *FS) Crash(seed uint64, options CrashOptions) *FS {
	s.mu.Lock()
	defer s.mu.Unlock()
	options.SectorBytes = cmp.Or(options.SectorBytes, 512)
	core.Assert(options.SectorBytes > 0 && pageBytes%options.SectorBytes == 0,
		"a page is a whole number of sectors")
	chooser := newChooser(seed)
	c := s.clone()
	c.applyInFlight(s, chooser, options.InFlight)
	c.loseEntries(chooser, options.Entries)
	c.eachNode(func(n *node) {
		if n.file != nil {
			n.file.lose(chooser, options)
		}
	})
	c.recount()
	return c.FS
}

// Kill returns a copy of the file system as it would be after kill -9: all written data is present,
// synced or not. The seed decides the outcome of operations in flight. A later Crash of the copy
// still loses data that is not durable.
func (s *FS) Kill(seed uint64) *FS {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.clone()
	c.applyInFlight(s, newChooser(seed), FateRandom)
	c.eachNode(func(n *node) { n.opens = 0 })
	c.recount()
	return c.FS
}

// chooser randomly decides what survives a crash. The probability of survival is itself chosen at
// random, once per crash. With a fixed 50% for every sector, the extreme outcomes, where almost
// everything is lost or almost everything is kept, would never occur.
type chooser struct {
	random *rand.Rand
	odds   float64
}

func newChooser(seed uint64) *chooser {
	random := rand.New(rand.NewPCG(seed, 0x6372617368))
	return &chooser{random, []float64{0.02, 0.2, 0.5, 0.8, 0.98}[random.IntN(5)]}
}

func (d *chooser) keep(fate Fate) bool {
	return fate == FateKeep || (fate == FateRandom && d.random.Float64() < d.odds)
}

// clonedFS is a copy of a file system, with a mapping from the original nodes to their copies.
type clonedFS struct {
	*FS
	nodes map[*node]*node
	order []*node // the copies, in a deterministic order
}

func (s *FS) clone() *clonedFS {
	c := &clonedFS{FS: New(), nodes: map[*node]*node{}}
	c.used = s.used
	c.root = c.copyNode(s.root)
	for _, change := range s.changes {
		edits := slices.Clone(change)
		for i := range edits {
			edits[i].parent = c.copyNode(edits[i].parent)
			edits[i].node = c.copyNode(edits[i].node)
		}
		c.changes = append(c.changes, edits)
	}
	for _, d := range s.drivers {
		for _, h := range d.files {
			c.copyNode(h.node)
		}
	}
	return c
}

func (c *clonedFS) copyNode(n *node) *node {
	if n == nil {
		return nil
	}
	if done := c.nodes[n]; done != nil {
		return done
	}
	copied := &node{opens: n.opens, linked: n.linked}
	c.nodes[n] = copied
	c.order = append(c.order, copied)
	if n.file != nil {
		copied.file = n.file.clone()
		return copied
	}
	copied.dir = &directory{entries: map[string]*node{}, durable: map[string]*node{}}
	for _, name := range namesOf(n.dir.entries) {
		copied.dir.entries[name] = c.copyNode(n.dir.entries[name])
	}
	for _, name := range namesOf(n.dir.durable) {
		copied.dir.durable[name] = c.copyNode(n.dir.durable[name])
	}
	return copied
}

func (c *clonedFS) eachNode(visit func(*node)) {
	for _, n := range c.order {
		visit(n)
	}
}

// applyInFlight applies a prefix of each chain in flight.
func (c *clonedFS) applyInFlight(s *FS, chooser *chooser, fate Fate) {
	for _, d := range s.drivers {
		for _, chain := range d.chains {
			if chain.failed {
				continue
			}
			for _, submitted := range chain.ops {
				if !chooser.keep(fate) {
					break
				}
				op := submitted.copy // the owner's operation is not modified
				if op.Kind == core.DiskRead {
					continue
				}
				if usesFile(op.Kind) {
					h := d.files[op.File-1]
					interrupted := op.Sync && !chooser.keep(fate) // such a write can be torn like any other
					op.Sync = op.Sync && !interrupted
					if c.onFile(&op, c.nodes[h.node], h.path, d.losesFUA()) != nil || interrupted {
						break
					}
					continue
				}
				var err error
				if op.Kind == core.DiskOpen || op.Kind == core.DiskCreate {
					_, err = c.openOp(op.Kind, op.Path)
				} else {
					err = c.namespace(op.Kind, op.Path, op.PathNew)
				}
				if err != nil {
					break
				}
			}
		}
	}
	c.collect() // include the nodes just created
}

// collect lists every node reachable through a current entry, a durable entry or a pending change.
func (c *clonedFS) collect() {
	c.order = c.order[:0]
	seen := map[*node]bool{}
	var visit func(n *node)
	visit = func(n *node) {
		if n == nil || seen[n] {
			return
		}
		seen[n] = true
		c.order = append(c.order, n)
		if n.dir == nil {
			return
		}
		for _, entries := range []map[string]*node{n.dir.entries, n.dir.durable} {
			for _, name := range namesOf(entries) {
				visit(entries[name])
			}
		}
	}
	visit(c.root)
	for _, change := range c.changes {
		for _, e := range change {
			visit(e.parent)
			visit(e.node)
		}
	}
}

// loseEntries reduces the directory entries to the durable ones plus the surviving changes.
func (c *clonedFS) loseEntries(chooser *chooser, fate Fate) {
	for _, change := range c.changes {
		if chooser.keep(fate) {
			change.makeDurable()
		}
	}
	c.changes = nil
	c.eachNode(func(n *node) {
		n.linked, n.opens = false, 0
		if n.dir != nil {
			n.dir.entries = maps.Clone(n.dir.durable)
		}
	})
	c.collect() // unreachable nodes are gone
	c.eachNode(func(n *node) { n.linked = true })
}

// recount recomputes the used space from the files that have a name. Unlinked files don't count,
// because nothing holds them open after a crash.
func (c *clonedFS) recount() {
	c.used = 0
	c.eachNode(func(n *node) {
		if n.file != nil && n.linked {
			c.used += int64(n.file.pages.count) * pageBytes
		}
	})
}

// lose replaces a file's content with the part that survives the crash.
func (f *fileData) lose(chooser *chooser, options CrashOptions) {
	size := f.sizeDurable
	if len(f.sizeUnsynced) > 0 && chooser.keep(options.Data) {
		size = f.sizeUnsynced[len(f.sizeUnsynced)-1]
		if options.Data == FateRandom {
			size = f.sizeUnsynced[chooser.random.IntN(len(f.sizeUnsynced))]
		}
	}
	for _, number := range f.unsynced.sortedNumbers() {
		content, taken := f.survivor(number, chooser, options)
		if taken {
			f.durable.set(number, content)
		}
	}
	f.unsynced = pageMap[page]{}
	clear(f.dropped)
	f.pages = f.durable.clone()
	f.size = math.MaxInt64 // so that truncate cuts whatever lies beyond
	f.truncate(size)
	f.sync()
}

// survivor puts a page together from its durable and its unsynced versions.
func (f *fileData) survivor(number int64, chooser *chooser, options CrashOptions) (page, bool) {
	versions := f.versions(number)
	durable, taken := f.durable.get(number), f.durable.has(number)
	switch options.Data {
	case FateDrop:
		return durable, taken
	case FateKeep:
		return versions[len(versions)-1], true
	}
	content := make(page, pageBytes)
	for at := 0; at < pageBytes; at += options.SectorBytes {
		from := durable
		if chooser.keep(FateRandom) {
			from = versions[chooser.random.IntN(len(versions))]
		}
		if from != nil {
			copy(content[at:at+options.SectorBytes], from[at:])
		}
	}
	return content, true
}
