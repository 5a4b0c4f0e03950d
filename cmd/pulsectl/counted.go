package main

import (
	"github.com/pulsemq/pulsemq/admin/words"
)

// counted formats a count with its noun, such as "1 replica" or "3 replicas".
func counted[N ~int | ~int64 | ~uint16 | ~uint32 | ~uint64](n N, noun string) string {
	return words.Counted(n, noun)
}
