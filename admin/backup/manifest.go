// Package backup copies topics of a running cluster into a folder and back, through the public
// protocol.
//
//	backup.json                      the Manifest
//	users.json                       users, roles, grants and quotas, if they were asked for
//	<topic id>/<partition>.batches   record batches (docs/protocol/record-batch.md), one after the other
//	<topic id>/scheduled-<n>.batches the same of scheduled messages, written anew by each backup
//
// Each batch has consecutive records under their original offsets. Files are only appended to, and
// count up to the length that the manifest says, which is replaced in one step: a backup that is
// cut short leaves the one before it whole.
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
	"time"
)

// Format is the version of the folder's layout. Later releases read all earlier ones. A folder
// stays at 1 until it has attributes, schedules or settings of queue groups, which releases that
// read only 1 would drop.
const Format = 2

const manifestName = "backup.json"

// Manifest says what a folder holds.
type Manifest struct {
	Format int      `json:"format"`
	Topics []*Topic `json:"topics"`
	// Queues are the own settings of queue groups, by group.
	Queues map[string]map[string]string `json:"queues,omitempty"`
}

// Topic is the copy of one topic.
type Topic struct {
	Name       string            `json:"name"`
	ID         string            `json:"id"`
	Time       time.Time         `json:"time"`     // all that it held then is in the copy
	Settings   map[string]string `json:"settings"` // its own
	Partitions []Partition       `json:"partitions"`
	Groups     []Group           `json:"groups"`
	Scheduled  Scheduled         `json:"scheduled,omitzero"`
}

// Partition describes a file.
type Partition struct {
	Next          int64  `json:"next"` // the offset at which the next backup goes on
	Records       int64  `json:"records"`
	Bytes         int64  `json:"bytes"`
	CRC           uint32 `json:"crc32"` // IEEE, of those bytes: a batch's own leaves its offset out
	BatchBytesMax int    `json:"batch_bytes_max"`
	Attributes    bool   `json:"attributes,omitempty"` // some of its batches have them
}

// Group is how far a group had come in a topic.
type Group struct {
	Name      string           `json:"name"`
	Queue     bool             `json:"queue"`
	Committed map[uint32]int64 `json:"committed"` // by partition
}

// Summary is what a backup or a restore has done with one topic.
type Summary struct {
	Topic   string `json:"topic"`
	Records int64  `json:"records"` // in the folder
	Copied  int64  `json:"copied"`  // by this run
	Missed  int64  `json:"missed"`  // offsets that were damaged, or deleted since the run before
	Groups  int    `json:"groups"`

	Scheduled int64 `json:"scheduled,omitempty"` // messages that wait for their times
	Schedules int   `json:"schedules,omitempty"`
}

func (t *Topic) summary() Summary {
	s := Summary{Topic: t.Name, Groups: len(t.Groups), Scheduled: t.Scheduled.File.Records,
		Schedules: len(t.Scheduled.Schedules)}
	for _, p := range t.Partitions {
		s.Records += p.Records
	}
	return s
}

func (t *Topic) hasAttributes() bool {
	return slices.ContainsFunc(t.Partitions, func(p Partition) bool { return p.Attributes })
}

func (t *Topic) file(folder string, partition int) string {
	return filepath.Join(folder, t.ID, strconv.Itoa(partition)+".batches")
}

func (m *Manifest) topic(name string) *Topic {
	if i := slices.IndexFunc(m.Topics, func(t *Topic) bool { return t.Name == name }); i >= 0 {
		return m.Topics[i]
	}
	return nil
}

var topicID = regexp.MustCompile(`^[0-9a-f]{32}$`)

func readManifest(folder string) (*Manifest, error) {
	name := filepath.Join(folder, manifestName)
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	var m Manifest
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

func (m *Manifest) write(folder string) error {
	if len(m.Queues) > 0 || slices.ContainsFunc(m.Topics, func(t *Topic) bool {
		return t.hasAttributes() || t.Scheduled.Run > 0
	}) {
		m.Format = Format
	}
	return replaceJSON(folder, manifestName, m)
}

// replaceJSON atomically replaces a file, which only its owner can read.
func replaceJSON(folder, name string, value any) error {
	name = filepath.Join(folder, name)
	_ = os.Remove(name + ".new") // a leftover would keep its own mode
	f, err := os.OpenFile(name+".new", os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	encoder := json.NewEncoder(f)
	encoder.SetIndent("", "  ")
	if err := errors.Join(encoder.Encode(value), f.Sync(), f.Close()); err != nil {
		return err
	}
	return errors.Join(os.Rename(f.Name(), name), syncFolder(folder))
}
