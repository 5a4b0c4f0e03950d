package main

import (
	"path/filepath"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// startCluster gives the run three brokers of its own, which clients reach without a proxy.
func (r *run) startCluster() (err error) {
	dir := filepath.Join(r.kit.dir, r.variable("cluster"))
	if r.cluster, err = process.NewCluster(r.kit.program, dir, 3, process.Small...); err != nil {
		return err
	}
	r.kit.atClose(r.cluster.Destroy)
	r.variables = line.Fields{"brokers": "mq://" + r.cluster.Brokers()}
	return r.cluster.Start()
}
