package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"

	"github.com/pulsemq/pulsemq/core"
)

// LevelPath is the file with the data directory's finalized feature level (u16), which determines
// the formats it may contain. Directories that never left core.LevelFirst don't have it.
const LevelPath = MetaDir + "/level"

// ErrLevel reports a data directory that a newer release has permanently upgraded.
var ErrLevel = errors.New("the data was written by a newer release")

// ReadLevel reads a data directory's feature level and rejects a level that this build does not
// know. It is called before anything else is read.
func ReadLevel(files core.FS) (core.Level, error) {
	_, body, err := LoadMetaFile(files, LevelPath)
	if errors.Is(err, fs.ErrNotExist) {
		return core.LevelFirst, nil
	}
	if err != nil {
		return 0, err
	}
	if len(body) < 2 {
		return 0, fmt.Errorf("%w: %s is truncated: it has %d bytes of data, but a feature level needs 2", ErrLayout, LevelPath, len(body))
	}
	level := core.Level(binary.BigEndian.Uint16(body))
	if level > core.LevelNewest {
		return level, fmt.Errorf("%w: it uses feature %v, but release %s supports up to level %d; start a newer release (nothing was changed)",
			ErrLevel, level, core.Release, core.LevelNewest)
	}
	return level, nil
}

// LevelBody returns the contents of LevelPath, without the header and checksum.
func LevelBody(level core.Level) []byte {
	return binary.BigEndian.AppendUint16(nil, uint16(level))
}
