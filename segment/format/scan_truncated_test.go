package format

import (
	"bytes"
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestATruncatedFileIsNotAnOutageOfTheDisk(t *testing.T) {
	const size = 4 * core.DiskAlignment
	for _, length := range []int{size - 100, core.DiskAlignment} {
		var w ScanWindow
		w.Reset(bytes.NewReader(make([]byte, length)), size)
		w.View(0, size)
		if !w.HasBadSector() || w.FailedOutside(nil) {
			t.Errorf("with %d of %d bytes, readers would wait instead of skipping the missing end", length, size)
		}
		if _, retried := errors.AsType[*BlockError](w.Err); retried {
			t.Errorf("with %d of %d bytes, the scrub would keep retrying the missing end", length, size)
		}
	}
}
