package loop

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// placeKernelWorkers chooses the CPUs of the kernel threads that run a driver's blocking operations. They use the spare
// CPUs, so that they don't have to preempt the shard, and keep the shard's CPU in case those are busy. Without spare CPUs,
// they get those of the process, because Linux 6.1 would let them use every CPU of the host.
func (n *Node) placeKernelWorkers(id core.ShardID, driver core.DiskDriver) {
	d, ok := driver.(interface{ PlaceWorkers(cpus []int) error })
	switch {
	case !ok:
	case len(n.options.SpareCPUs) > 0:
		if err := d.PlaceWorkers(append(slices.Clone(n.options.SpareCPUs), n.options.CPUs[id])); err != nil {
			n.options.Log.Warn("cannot move a shard's io_uring workers to the spare CPUs; that needs Linux 5.14",
				"shard", int(id), "error", err)
		}
	case len(n.options.AllowedCPUs) > 0:
		if err := d.PlaceWorkers(n.options.AllowedCPUs); err != nil {
			n.options.Log.Info("cannot keep a shard's io_uring workers on the allowed CPUs; that needs Linux 5.14",
				"shard", int(id), "error", err)
		}
	}
}
