package loop

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// placedDriver records where its kernel workers may run.
type placedDriver struct {
	core.DiskDriver
	cpus []int
}

func (d *placedDriver) PlaceWorkers(cpus []int) error {
	d.cpus = cpus
	return nil
}

func TestKernelWorkersStayOnTheAllowedCPUs(t *testing.T) {
	allowed := []int{2, 3, 4, 5}
	for _, c := range []struct{ pinned, spare, want []int }{
		{nil, nil, allowed},
		{[]int{5, 4}, nil, allowed},
		{[]int{5, 4}, []int{2}, []int{2, 4}},
	} {
		n, driver := &Node{options: Options{CPUs: c.pinned, SpareCPUs: c.spare, AllowedCPUs: allowed}}, &placedDriver{}
		if n.placeKernelWorkers(1, driver); !slices.Equal(driver.cpus, c.want) {
			t.Errorf("shards on %v, spare CPUs %v: the workers get %v, want %v", c.pinned, c.spare, driver.cpus, c.want)
		}
	}
}
