package port_test

import (
	"fmt"
	"io"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Transient errors are not reported as disk failures, however deeply they are wrapped.
func TestTransientErrorsAreNotReportedAsDiskFailures(t *testing.T) {
	for _, c := range []struct {
		err  error
		code proto.Code
	}{
		{segment.ErrStoreBusy, proto.CodeOverloaded},
		{core.ErrTooManyFiles, proto.CodeOverloaded},
		{core.ErrDiskFull, proto.CodeStorageFull},
		{segment.ErrStoreStopping, proto.CodeShuttingDown},
		{io.ErrUnexpectedEOF, proto.CodeStorageError},
	} {
		err := port.StorageError(fmt.Errorf("index of topics/a/0/1: %w",
			fmt.Errorf("open: %w", c.err)))
		if err.Code != c.code {
			t.Errorf("%v is answered %v, want %v", c.err, err.Code, c.code)
		}
	}
}
