// Package publish tests deploy/publish with the real upload tools and mock registries: make release-check.
// The tests run in a network namespace that has only loopback, so they can't reach a real registry.
package publish
