// Package backup backs up a running cluster's topics to a directory and restores them, using the
// public protocol.
//
//	backup.json                      the Manifest
//	users.json                       users, roles, grants and quotas, if requested
//	<topic id>/<partition>.batches   concatenated record batches (docs/protocol/record-batch.md)
//	<topic id>/scheduled-<n>.batches scheduled messages in the same format, rewritten by each backup
//	<topic id>/archived-<n>.batches  archived dead jobs, likewise
//	<topic id>/<partition>.tombstones tombstones that the broker removed before they could be copied
//	replaced/<topic id>/             a backup of one topic that was deleted and then created again
//
// Each batch holds consecutive records with their original offsets. Files are append-only and are
// valid up to the length recorded in the manifest. The manifest is replaced atomically, so an
// interrupted backup leaves the previous backup intact.
package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/admin/jobstate"
)

// Format is the version of the directory layout. Later releases read all earlier versions. A backup
// stays at version 1 until it contains attributes, schedules or queue group settings, which
// releases that read only version 1 would drop.
const Format = 2

const manifestName = "backup.json"

// Manifest describes the contents of a backup directory.
type Manifest struct {
	Format int `json:"format"`
	// Incomplete is set until a run has copied all of its topics.
	Incomplete bool     `json:"incomplete,omitempty"`
	Topics     []*Topic `json:"topics"`
	// Queues holds the explicitly configured settings of each queue group.
	Queues map[string]map[string]string `json:"queues,omitempty"`
	// Unfinished has the topics that a failed run has copied, by ID. The next run continues from there,
	// and a restore ignores them.
	Unfinished map[string]Progress `json:"unfinished,omitempty"`

	files fileSystem
	bytes int // of the file
}

// Progress is how far a topic's files have been written.
type Progress struct {
	Partitions []Partition `json:"partitions"`
	Missed     int64       `json:"missed"` // offsets that no run has reported yet
}

// Topic is the copy of one topic.
type Topic struct {
	Name       string            `json:"name"`
	ID         string            `json:"id"`
	Time       time.Time         `json:"time"`     // the copy is complete as of this time
	Settings   map[string]string `json:"settings"` // explicitly configured settings
	Partitions []Partition       `json:"partitions"`
	Groups     []Group           `json:"groups"`
	Scheduled  Scheduled         `json:"scheduled,omitzero"`
	Archived   Archived          `json:"archived,omitzero"`

	warnings []string // for the Summary
	stage    stage    // during a restore
	restored int64    // counts the records that this restore has stored
}

func (t *Topic) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(t.warnings, text) {
		t.warnings = append(t.warnings, text)
	}
}

// Partition describes a file.
type Partition struct {
	Next          int64  `json:"next"` // offset at which the next backup resumes
	Records       int64  `json:"records"`
	Bytes         int64  `json:"bytes"`
	CRC           uint32 `json:"crc32"` // IEEE CRC of the file; batch CRCs omit the offset
	BatchBytesMax int    `json:"batch_bytes_max"`
	Attributes    bool   `json:"attributes,omitempty"` // some batches have attributes

	// Codec is how the source compresses the partition. It is empty if that is unknown.
	Codec                string `json:"codec,omitempty"`
	UncompressedBytesMax int    `json:"uncompressed_bytes_max,omitempty"` // of a batch

	DeadLetters []DeadLetters `json:"dead_letters,omitempty"` // in offset order

	// AppendTimes is in offset order. It is kept only where a TTL or deduplication needs it.
	AppendTimes []AppendTime `json:"append_times,omitempty"`

	// Lost has the offsets that were deleted or corrupt before a run could copy them, in offset order.
	Lost Ranges `json:"lost,omitempty"`

	// LeftOut has the batches of transactions that may be incomplete. They are in the file and count in
	// Records, but are restored only after the next run has added the rest.
	LeftOut        Ranges `json:"left_out,omitempty"`
	LeftOutRecords int64  `json:"left_out_records,omitempty"`

	// Tombstones describes the file of missed tombstones, if there is one.
	Tombstones *Partition `json:"tombstones,omitempty"`
}

// DeadLetters is a range of replayed or discarded messages.
type DeadLetters struct {
	Base      int64 `json:"base"`
	Next      int64 `json:"next"`
	Discarded bool  `json:"discarded,omitempty"`
}

// Group holds a group's committed offsets in a topic.
type Group struct {
	Name      string           `json:"name"`
	Queue     bool             `json:"queue"`
	Committed map[uint32]int64 `json:"committed"` // by partition
	// Negative has the negative offsets that Kafka clients have committed, by partition. A release before 0.9 ignores them.
	Negative map[uint32]int64 `json:"negative,omitempty"`
	// Jobs has the encoded states of a queue group's jobs, by partition. A release before 0.5 ignores them,
	// and restores Committed.
	Jobs map[uint32][]byte `json:"jobs,omitempty"`

	states map[uint32]*jobstate.State // Jobs, decoded
}

// Summary is the result of backing up or restoring one topic.
type Summary struct {
	Topic   string `json:"topic"`
	Records int64  `json:"records"` // in the backup
	Copied  int64  `json:"copied"`  // by this run
	Missed  int64  `json:"missed"`  // offsets that were corrupt, or deleted since the last run
	Groups  int    `json:"groups"`

	Scheduled int64 `json:"scheduled,omitempty"` // messages that are not due yet
	Schedules int   `json:"schedules,omitempty"`
	Archived  int64 `json:"archived_jobs,omitempty"` // dead jobs that are no longer in the log

	Warning string `json:"warning,omitempty"` // what was left out or changed

	bytes int64 // that a backup has added to the partitions' files
}

func (t *Topic) summary() Summary {
	s := Summary{Topic: t.Name, Groups: len(t.Groups), Scheduled: t.Scheduled.File.Records,
		Schedules: len(t.Scheduled.Schedules), Archived: t.Archived.File.Records, Warning: strings.Join(t.warnings, "; ")}
	for _, p := range t.Partitions {
		s.Records += p.Records - p.LeftOutRecords
	}
	return s
}

func (t *Topic) hasAttributes() bool {
	return slices.ContainsFunc(t.Partitions, func(p Partition) bool { return p.Attributes })
}

func (t *Topic) file(dir string, partition int) string {
	return filepath.Join(dir, t.ID, strconv.Itoa(partition)+".batches")
}

func (m *Manifest) topic(name string) *Topic {
	if i := slices.IndexFunc(m.Topics, func(t *Topic) bool { return t.Name == name }); i >= 0 {
		return m.Topics[i]
	}
	return nil
}

var topicID = regexp.MustCompile(`^[0-9a-f]{32}$`)

func readManifest(files fileSystem, dir string) (*Manifest, error) {
	name := filepath.Join(dir, manifestName)
	text, err := readFile(files, name)
	if err != nil {
		return nil, err
	}
	m := Manifest{files: files, bytes: len(text)}
	switch err := json.Unmarshal(text, &m); {
	case m.Format > Format:
		return nil, fmt.Errorf("%s uses backup format %d, but this release supports up to %d; use a newer pulsectl",
			name, m.Format, Format)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", name, err)
	case m.Format < 1, slices.ContainsFunc(m.Topics, func(t *Topic) bool {
		return t == nil || !topicID.MatchString(t.ID) // it becomes a path
	}):
		return nil, fmt.Errorf("%s is not a valid backup manifest", name)
	}
	return &m, nil
}

// progress returns where the copy of a topic continues.
func (m *Manifest) progress(t *Topic) Progress {
	if p, found := m.Unfinished[t.ID]; found {
		return p
	}
	return Progress{Partitions: t.Partitions}
}

// noteProgress records how far a topic has been copied, without changing what a restore gets.
func (m *Manifest) noteProgress(t *Topic, missed int64) {
	if m.Unfinished == nil {
		m.Unfinished = map[string]Progress{}
	}
	m.Unfinished[t.ID] = Progress{t.Partitions, missed}
}

// commit makes the queue settings and new copies of topics take effect together.
func (m *Manifest) commit(dir string, queues map[string]map[string]string, copies ...*Topic) error {
	var replaced []string
	setAside := false
	for _, t := range copies {
		delete(m.Unfinished, t.ID)
		if previous := m.topic(t.Name); previous != nil && previous.ID != t.ID {
			if err := m.setAside(dir, previous); err != nil {
				return err
			}
			delete(m.Unfinished, previous.ID)
			*previous, setAside = *t, true
		} else if previous != nil {
			if previous.Scheduled.Run != t.Scheduled.Run {
				replaced = append(replaced, previous.Scheduled.file(dir, t.ID))
			}
			if previous.Archived.Run != t.Archived.Run {
				replaced = append(replaced, previous.Archived.file(dir, t.ID))
			}
			*previous = *t
		} else {
			m.Topics = append(m.Topics, t)
		}
	}
	m.Queues = queues
	if err := m.write(dir); err != nil {
		return err
	}
	for _, name := range replaced {
		_ = m.files.RemoveAll(name) // a leftover only takes space
	}
	if setAside {
		return m.moveReplaced(dir)
	}
	return nil
}

func (m *Manifest) write(dir string) (err error) {
	if len(m.Queues) > 0 || slices.ContainsFunc(m.Topics, func(t *Topic) bool {
		return t.hasAttributes() || t.Scheduled.Run > 0
	}) {
		m.Format = Format
	}
	m.bytes, err = replaceJSON(m.files, dir, manifestName, m)
	return err
}

// replaceJSON atomically replaces a file, and returns its size.
func replaceJSON(files fileSystem, dir, name string, value any) (int, error) {
	text, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return 0, err
	}
	name = filepath.Join(dir, name)
	_ = files.RemoveAll(name + ".new") // a leftover would keep its own mode
	f, err := files.OpenFile(name+".new", os.O_WRONLY|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return 0, err
	}
	_, err = f.WriteAt(append(text, '\n'), 0)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return 0, err
	}
	return len(text), errors.Join(files.Rename(name+".new", name), files.SyncDir(dir))
}
