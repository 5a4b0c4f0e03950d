package posix_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/segment/disk/disktest"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

func open(direct bool) func(testing.TB) disktest.Disk {
	return openChosen(direct, func(*posix.Dir) {})
}

func openChosen(direct bool, choose func(*posix.Dir)) func(testing.TB) disktest.Disk {
	return func(t testing.TB) disktest.Disk {
		waker, err := ring.NewWaker()
		if err != nil {
			t.Fatal(err)
		}
		dir, err := posix.OpenDir(t.TempDir(),
			posix.DirOptions{Lock: true, Direct: direct})
		if err != nil {
			t.Fatal(err)
		}
		choose(dir)
		driver := posix.NewDriver(dir, waker, posix.DriverOptions{
			OpsMax: disktest.OpsMax, FilesMax: disktest.FilesMax, Workers: 3,
		})
		t.Cleanup(func() {
			if driver.Pending() == 0 {
				_ = driver.Close()
			}
			_ = dir.Close()
			_ = waker.Close()
		})
		return disktest.Disk{Driver: driver, FS: dir.FS(), Waker: waker}
	}
}

func TestConformance(t *testing.T) { disktest.Run(t, open(false)) }

// Runs the suite with os.Root, the fallback for kernels that cannot confine path resolution.
func TestConformanceRooted(t *testing.T) {
	disktest.Run(t, openChosen(false, (*posix.Dir).ResolveRooted))
}

func TestConformanceDirect(t *testing.T) { disktest.Run(t, open(true)) }
