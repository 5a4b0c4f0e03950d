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
		var s Scanner
		s.OpenAs(bytes.NewReader(make([]byte, length)), size, &FileHeader{})
		if err := s.Scan(nil); err != nil || !s.FailsLocally() || len(s.Skipped()) > 0 {
			t.Errorf("with %d of %d bytes, readers would wait instead of skipping the missing end: %v", length, size, err)
		}
		if _, retried := errors.AsType[*BlockError](s.Tail.Cause); retried || !s.Torn {
			t.Errorf("with %d of %d bytes, the scrub would keep retrying the missing end", length, size)
		}
	}
}
