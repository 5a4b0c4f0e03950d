package main

import (
	"context"
	"log/slog"
)

// meanings explains the log messages that are hard to understand. Their wording cannot change,
// because operators alert on it (see docs/operations/log.md).
var meanings = map[string]string{
	"the node looks for its cluster": "this node has not reached a controller yet",

	"the data folder is new; its journal takes storage.journal-size for each shard at once": "created a new data directory and preallocated its write-ahead logs",
	"an address of the host's name is not one of this machine; the others are served":       "the host name also resolves to an address that this machine does not have, so the broker listens only on the other addresses",
	"io_uring cannot be used: worker threads do the disk's work, which is slower":           "io_uring is unavailable, so disk I/O falls back to slower worker threads",

	"a change goes on whose client has not waited for it":                 "the client timed out or disconnected, but its change is still being applied",
	"a group is to read topics that do not exist; it waits until they do": "the group subscribed to topics that do not exist, and will read them once they are created",
	"groups without members were forgotten, with what they had committed": "deleted groups and their offsets, because they were idle for offsets.retention",

	"recovered after an end that was not clean": "recovered from a crash",
	"the torn tail of a log was cut":            "discarded an incomplete write at the end of a partition",
	"the journal's torn end was cut":            "discarded an incomplete write at the end of the write-ahead log",

	"a segment lost frames that the journal still holds; they are written to a new one": "restored data that was missing from a segment, using the write-ahead log; nothing was lost",
	"a segment write failed; the partition returns to its durable point":                "a disk write failed, so the partition's unacknowledged writes were rejected; check the disk",
	"the journal failed; nothing in doubt is acked":                                     "a write to the write-ahead log failed, so the broker is exiting; check the disk",
	"space has returned: appends are accepted":                                          "the disk has free space again, so producers can write",

	"a partition cannot serve":                 "the partition could not be opened and is unavailable",
	"a log is damaged below its durable point": "messages that were safely on disk are now corrupt or missing",
	"a sealed segment is damaged":              "a segment file is corrupt",
	"a read met damage":                        "a read found corrupt messages",
	"a sealed segment could not be read again": "the scrubber could not read a segment file, and will retry on its next pass",
	"a replica was filled by a copy":           "this replica was replaced by a full copy from another node",

	"the journal is damaged: a group that was synced is bad":                                          "the write-ahead log is corrupt; later lines list the lost offsets",
	"the journal is damaged: groups that were synced are missing":                                     "part of the write-ahead log is missing; later lines list the lost offsets",
	"the journal is damaged: a group had a hurt header, which its checksum restored; nothing is lost": "repaired a corrupt header in the write-ahead log; check the disk and memory",
	"an index file is damaged and is made again from its segment":                                     "rebuilding a corrupt index file; nothing is lost",
	"a state file is damaged; an older one and the log stand in for it":                               "a partition's snapshot is corrupt, so its state is rebuilt from an older snapshot; nothing is lost",

	"the wall clock was set: ages go on by the monotonic clock":                                               "the system clock jumped, and retention ignores the jump",
	"the wall clock moved while the broker was down, and nothing vouches for it: ages do not count that time": "the broker seems to have been down for a long time, but the system clock may not be synchronized, so retention ignores the downtime",

	"fewer connections are served than network.max-connections allows: file descriptors are limited": "the file descriptor limit is too low for network.max-connections; raise ulimit -n",
}

// meaningHandler adds the attribute "meaning" to the messages that are listed in meanings.
type meaningHandler struct{ slog.Handler }

func (h meaningHandler) Handle(ctx context.Context, r slog.Record) error {
	if meaning, ok := meanings[r.Message]; ok {
		r = r.Clone()
		r.AddAttrs(slog.String("meaning", meaning))
	}
	return h.Handler.Handle(ctx, r)
}

func (h meaningHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return meaningHandler{h.Handler.WithAttrs(attrs)}
}

func (h meaningHandler) WithGroup(name string) slog.Handler {
	return meaningHandler{h.Handler.WithGroup(name)}
}
