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

// dropDeletedTargets removes the settings that name a deleted dead-letter topic. The cluster must have
// changed them before it allowed the deletion.
func (j *Job) dropDeletedTargets(m *Manifest, queues map[string]map[string]string, copies []*Topic) {
	deleted := j.Deleted()
	drop := func(settings map[string]string) {
		if target := settings[deadLetterKey]; slices.Contains(deleted, target) && m.topic(target) == nil {
			delete(settings, deadLetterKey)
		}
	}
	for _, t := range slices.Concat(m.Topics, copies) {
		drop(t.Settings)
	}
	for _, settings := range queues {
		drop(settings)
	}
}

// setAside writes the manifest for the copy of a topic that is about to be replaced.
func (m *Manifest) setAside(dir string, t *Topic) error {
	own := Manifest{Format: 1, Topics: []*Topic{t}, Queues: map[string]map[string]string{}}
	for _, g := range t.Groups {
		if settings := m.Queues[g.Name]; settings != nil {
			own.Queues[g.Name] = settings
		}
	}
	to := filepath.Join(dir, replacedDir, t.ID)
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	return errors.Join(own.write(to), syncDir(filepath.Dir(to)), syncDir(dir))
}

// moveReplaced moves the files of replaced topics to their own manifests, including those that an
// interrupted run has left.
func (m *Manifest) moveReplaced(dir string) error {
	entries, err := os.ReadDir(filepath.Join(dir, replacedDir))
	for _, e := range entries {
		if id := e.Name(); topicID.MatchString(id) && !m.hasID(id) {
			err := os.Rename(filepath.Join(dir, id), filepath.Join(dir, replacedDir, id, id))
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
			_ = os.RemoveAll(filepath.Join(j.Dir, id.String())) // a leftover only takes space
		}
	}
}
