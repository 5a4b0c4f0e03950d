//go:build pulsemq_shuffle

package shard

const shuffling = true
