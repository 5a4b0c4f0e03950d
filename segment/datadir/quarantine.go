package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// QuarantineDir holds data that belongs to no known partition.
const QuarantineDir = "quarantine"

// QuarantinePath returns the file for frames of an unknown partition that existed only in the
// journal. The file is a sequence of complete frames.
func QuarantinePath(id core.PartitionID, sequence uint64) string {
	return path.Join(QuarantineDir, fmt.Sprintf("partition-%d-%d.frames", id, sequence))
}

// QuarantineDirs moves the directories of unknown partitions from topics/ into quarantine. The
// known function decides which partitions exist. It gets the topic and number from the path, and
// the ID from a file's header (0 if there is none). QuarantineDirs is called once per data
// directory, after metadata replay. It removes unknown directories that contain no data.
func (d *Dir) QuarantineDirs(together core.ParallelFor, known func(topic core.TopicID,
	number core.PartitionNumber, id core.PartitionID) bool) (moved []string, err error) {
	dirs, err := d.partitionDirs()
	if err != nil {
		return nil, err
	}
	ids := make([]core.PartitionID, len(dirs))
	together.Do(len(dirs), func(i int) { ids[i] = d.survey(dirs[i].dir) })
	for i, f := range dirs {
		n, err := strconv.ParseUint(path.Base(f.dir), 10, 32)
		// A directory whose name is not in PartitionDir's format is never opened.
		if number := core.PartitionNumber(n); err == nil && f.dir == format.PartitionDir(f.topic, number) {
			knows := func(id core.PartitionID) bool { return known(f.topic, number, id) }
			if knows(ids[i]) || ids[i] == 0 && f.isDir && d.explainRemains(f.dir, knows) {
				continue
			}
		}
		to := path.Join(QuarantineDir, f.topic.String(), path.Base(f.dir))
		if err := d.quarantineDir(f.dir, to); err != nil {
			return moved, err
		}
		d.log.Error("quarantined the directory of a partition that is not in the metadata",
			"folder", f.dir, "to", to)
		moved = append(moved, to)
	}
	return moved, nil
}

// partitionDir is an entry in a topic's directory.
type partitionDir struct {
	topic core.TopicID
	dir   string
	isDir bool
}

func (d *Dir) partitionDirs() (dirs []partitionDir, err error) {
	topics, err := d.fs.List(format.TopicsDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, t := range topics {
		topic, err := core.ParseTopicID(t.Name)
		if err != nil || topic.String() != t.Name {
			d.log.Error("ignoring a directory in topics/ that does not belong to a topic", "name",
				t.Name)
			continue
		}
		parts, err := d.fs.List(path.Join(format.TopicsDir, t.Name))
		if err != nil {
			return nil, err
		}
		for _, p := range parts {
			dirs = append(dirs,
				partitionDir{topic, path.Join(format.TopicsDir, t.Name, p.Name), p.IsDir})
		}
	}
	return dirs, nil
}

// QuarantineLog moves the directory of a log into quarantine and returns its new path. sequence
// keeps the paths of repeated calls apart.
func (d *Dir) QuarantineLog(dir string, id core.PartitionID, sequence uint64) (string, error) {
	to := path.Join(QuarantineDir, fmt.Sprintf("partition-%d-%d", id, sequence))
	return to, d.quarantineDir(dir, to)
}

// quarantineDir durably moves a directory into quarantine.
func (d *Dir) quarantineDir(dir, to string) error {
	d.loneSegments.Delete(dir)
	if err := d.fs.MakeDir(path.Dir(to)); err != nil {
		return err
	}
	if err := d.fs.Rename(dir, to); err != nil {
		return err
	}
	return format.SyncDirs(d.fs, path.Dir(to), QuarantineDir, ".", path.Dir(dir))
}
