// Package admin implements the admin port: HTTP endpoints for health, metrics, settings and
// profiles.
//
// Reactors and shards publish snapshots of their counters. Each scrape is built from the latest
// snapshots, so hot paths need no locks. A metric's name and help text are declared on the field
// that counts it (see declared.go), and docs/operations/metrics.md is generated from them.
package admin
