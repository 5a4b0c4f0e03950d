package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// An offset is safe once all messages from before its commit have been copied. While one partition holds
// that up, the other partitions' offsets are copied as provisional ones. Their metadata has the last safe
// offset, and a forced promotion resets them to it. A consumer's own commit ends that.

const (
	// Offsets wait for heldRoundsMax intervals to become safe, and for at least heldRoundsMin rounds. They
	// are then copied as provisional.
	heldRoundsMin, heldRoundsMax = 2, 10
	// provisionalFormat begins the metadata of a provisional offset. It has the offset and the safe one.
	provisionalFormat = "pulsectl-mirror offset=%d safe=%d;"
)

// provisional returns the commit with a safe offset, which may be -1, in its metadata.
func (c commit) provisional(safe int64) commit {
	mark := fmt.Sprintf(provisionalFormat, c.offset, safe)
	if len(mark)+len(c.metadata) > metadataBytesMax {
		c.metadata = ""
	}
	return commit{c.offset, mark + c.metadata}
}

// parseStored returns a stored offset with its original metadata, and its safe offset. The two offsets
// are equal unless it is provisional.
func parseStored(o *pulsemq.GroupOffset) (c commit, safe int64) {
	var marked int64
	if _, err := fmt.Sscanf(o.Metadata, provisionalFormat, &marked, &safe); err != nil || marked != o.Committed || safe >= marked {
		return commit{o.Committed, o.Metadata}, o.Committed
	}
	_, metadata, _ := strings.Cut(o.Metadata, ";")
	return commit{o.Committed, metadata}, safe
}

// merge returns what the destination should store for one of a checkpoint's commits. setBack is the
// result of wasSetBack.
//
// A group that has moved to the destination may be without members for a moment, and must not be set back
// then. So a safe offset is lowered only if the source's is below the last copy (see restarts.go).
func (c *checkpoint) merge(o *pulsemq.GroupOffset, source commit, setBack bool) commit {
	switch stored, safe := parseStored(o); {
	case c.provisional && source.offset > safe:
		return source.provisional(safe)
	case safe < stored.offset && c.overtaken && source.offset < stored.offset:
		return stored.provisional(max(safe, source.offset))
	case safe < stored.offset, source.offset > safe, source.offset < safe && setBack && !c.overtaken:
		return source
	}
	return commit{o.Committed, o.Metadata}
}

// resetProvisional resets the provisional offsets in the promotion's topics to their safe offsets, or only
// lists their groups unless execute is set.
func (m *Mirror) resetProvisional(ctx context.Context, p *Promotion, execute bool) error {
	topics := map[string]bool{}
	for _, t := range p.Topics {
		topics[t.Topic] = true
	}
	for _, name := range p.AlreadyPromoted { // an earlier attempt may have been interrupted
		topics[name] = true
	}
	groups, listErr := m.destinationGroups(ctx)
	var mu sync.Mutex
	err := inParallel(parallelGroupsMax, groups, func(group string) (err error) {
		result := GroupResult{Group: group}
		for range copyAttemptsMax {
			if result.Reset, err = m.resetGroup(ctx, group, topics, execute); !errors.Is(err, pulsemq.ErrStaleEpoch) {
				break
			}
		}
		if result.InUse = errors.Is(err, pulsemq.ErrGroupNotEmpty); err != nil && !result.InUse {
			return fmt.Errorf("group %s: %w", core.Quote(group), err)
		}
		mu.Lock()
		defer mu.Unlock()
		if result.Partitions = result.Reset; result.Reset > 0 {
			p.Groups = append(slices.DeleteFunc(p.Groups, func(earlier GroupResult) bool { return earlier.Group == group }), result)
		}
		return nil
	})
	p.sortGroups()
	return cmp.Or(listErr, err)
}

// destinationGroups returns the selected groups. With an error, it returns those that it has found.
func (m *Mirror) destinationGroups(ctx context.Context) (groups []string, _ error) {
	ctx, cancel := m.request(ctx)
	defer cancel()
	for g, err := range m.admin.ListGroups(ctx) {
		if err != nil {
			return groups, err
		}
		if m.options.Groups.Has(g.Group) {
			groups = append(groups, g.Group)
		}
	}
	return groups, nil
}

// resetGroup returns how many provisional offsets a group has in some topics.
func (m *Mirror) resetGroup(ctx context.Context, group string, topics map[string]bool, execute bool) (int, error) {
	reading, cancel := m.request(ctx)
	defer cancel()
	offsets, failure := m.admin.GroupOffsetsIn(reading, group, "")
	var changes []pulsemq.GroupOffset
	for _, o := range offsets {
		if stored, safe := parseStored(&o); topics[o.Topic] && safe < stored.offset {
			if o.Committed, o.Metadata = safe, ""; safe < 0 {
				o.Committed = o.LogStartOffset
			}
			changes = append(changes, o)
		}
	}
	if execute && len(changes) > 0 {
		writing, cancel := m.request(ctx)
		defer cancel()
		failure = cmp.Or(m.replaceOffsets(writing, group, changes), failure)
	}
	return len(changes), failure
}
