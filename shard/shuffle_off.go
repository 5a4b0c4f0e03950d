//go:build !pulsemq_shuffle

package shard

// shuffling is set by the build tag pulsemq_shuffle. See shuffle.go.
const shuffling = false
