// Package upgrade tests that this build migrates the data directories, clusters, backups and buckets of each
// earlier release, and that a rolling upgrade from the previous release can be rolled back. It builds those
// releases from the repository's history: make upgrade-check. make upgrade-cluster upgrades a cluster under
// load and faults.
package upgrade
