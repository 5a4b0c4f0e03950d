package origin

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// A broker that was once started as root leaves such a record, and the next one can still replace it.
func TestAnotherUsersRecordDoesNotStopStartup(t *testing.T) {
	dir := t.TempDir()
	must(t, RecordNode(dir))
	must(t, os.Chmod(filepath.Join(dir, nodeFileName), 0))
	if os.Geteuid() == 0 { // root can read any file, so this thread gives up that right
		must(t, os.Chmod(filepath.Dir(dir), 0o755))
		must(t, os.Chmod(dir, 0o755))
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		must(t, unix.Setfsuid(65534))
		defer func() { must(t, unix.Setfsuid(0)) }()
	}
	if state, err := CheckNode(dir); state != Copy || err != nil {
		t.Errorf("got the state %d and the error %v, want a copy", state, err)
	}
}
