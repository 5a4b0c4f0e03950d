package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Requests name topics, and a name may pass to a new topic at any time. A run therefore stores what it
// reads by topic ID, and keeps a topic's copy only if the name still has that ID afterward.

// replacedDir has a complete backup of each topic whose name now belongs to another topic.
const replacedDir = "replaced"

// isDeleted asks the cluster whether a topic has been deleted, and remembers that.
func (j *Job) isDeleted(ctx context.Context, name string, id pulsemq.TopicID) (bool, error) {
	if j.deleted[id] != "" {
		return true, nil
	}
	d, err := j.describeNow(ctx, name)
	if errors.Is(err, pulsemq.ErrUnknownTopic) || err == nil && d.ID != id {
		j.deleted[id] = name
		return true, nil
	}
	return false, err
}

// unlessDeleted returns the error of a step, or nil if the step's topic has been deleted.
func (j *Job) unlessDeleted(ctx context.Context, name string, id pulsemq.TopicID, err error) error {
	if err != nil {
		if deleted, _ := j.isDeleted(ctx, name, id); deleted {
			return nil
		}
	}
	return err
}

// Deleted returns the topics that the last backup left out because they were deleted while it ran.
func (j *Job) Deleted() (names []string) {
	for name, copied := range j.seen {
		if !copied && !j.isSkipped(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// dropMissingTargets removes the settings that name a dead-letter topic that the run should have copied, but didn't
// find. That topic was deleted during the run, or created after the run had listed the topics.
func (j *Job) dropMissingTargets(m *Manifest, queues map[string]map[string]string, copies []*Topic) {
	topics, exists := slices.Concat(m.Topics, copies), map[string]bool{"": true}
	for _, t := range topics {
		exists[t.Name] = true
	}
	drop := func(settings map[string]string) (dropped bool) {
		target := settings[deadLetterKey]
		if exists[target] || j.isSkipped(target) || len(j.Topics) > 0 && !slices.Contains(j.Topics, target) {
			return false
		}
		delete(settings, deadLetterKey)
		return true
	}
	for _, t := range topics {
		if target := t.Settings[deadLetterKey]; drop(t.Settings) {
			t.warn("%s=%s is not backed up, because that topic was created or deleted during the backup", deadLetterKey, target)
		}
	}
	for _, settings := range queues {
		drop(settings)
	}
}

// setAside writes the manifest for the copy of a topic that is about to be replaced.
func (m *Manifest) setAside(dir string, t *Topic) error {
	own := Manifest{Format: 1, Topics: []*Topic{t}, Queues: map[string]map[string]string{}, files: m.files}
	for _, g := range t.Groups {
		if settings := m.Queues[g.Name]; settings != nil {
			own.Queues[g.Name] = settings
		}
	}
	to := filepath.Join(dir, replacedDir, t.ID)
	if err := m.files.MkdirAll(to); err != nil {
		return err
	}
	return errors.Join(own.write(to), m.files.SyncDir(filepath.Dir(to)), m.files.SyncDir(dir))
}

// moveReplaced moves the files of replaced topics to their own manifests, including those that an
// interrupted run has left.
func (m *Manifest) moveReplaced(dir string) error {
	entries, err := m.files.ReadDir(filepath.Join(dir, replacedDir))
	for _, e := range entries {
		if id := e.Name(); topicID.MatchString(id) && !m.hasID(id) {
			err := m.files.Rename(filepath.Join(dir, id), filepath.Join(dir, replacedDir, id, id))
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				return err
			}
		}
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

func (m *Manifest) hasID(id string) bool {
	return slices.ContainsFunc(m.Topics, func(t *Topic) bool { return t.ID == id })
}

// removeUnused removes the files of the deleted topics that no run has completed.
func (j *Job) removeUnused(m *Manifest) {
	for id := range j.deleted {
		if _, unfinished := m.Unfinished[id.String()]; !unfinished && !m.hasID(id.String()) {
			_ = m.files.RemoveAll(filepath.Join(j.Dir, id.String())) // a leftover only takes space
		}
	}
}
