package core

import "maps"

const (
	// shrinkMin is the size below which a map or slice is not worth shrinking.
	shrinkMin = 1024
	// shrinkSmallMin replaces shrinkMin for a map or slice of which there can be tens of thousands.
	shrinkSmallMin = 16
)

// ShrinkMap returns a smaller copy of m if m is far below its peak size, because Go maps never
// release memory. Call it after each delete, with a peak variable dedicated to this map. The cost
// of copying is amortized over the deletes since the last copy.
func ShrinkMap[K comparable, V any](m map[K]V, peak *int) map[K]V {
	return shrinkMap(m, peak, shrinkMin)
}

// ShrinkSlice does the same for a slice.
func ShrinkSlice[T any](s []T) []T { return shrinkSlice(s, shrinkMin) }

// ShrinkSmallMap is like ShrinkMap, but also shrinks a map with only a few dozen entries. It is for
// the state of one subscription.
func ShrinkSmallMap[K comparable, V any](m map[K]V, peak *int) map[K]V {
	return shrinkMap(m, peak, shrinkSmallMin)
}

// ShrinkSmallSlice does the same for a slice.
func ShrinkSmallSlice[T any](s []T) []T { return shrinkSlice(s, shrinkSmallMin) }

// CompactMap returns a copy of m without spare capacity, or nil if m is empty. maps.Clone would keep
// the capacity.
func CompactMap[K comparable, V any](m map[K]V) map[K]V {
	if len(m) == 0 {
		return nil
	}
	return copyMap(m)
}

func shrinkMap[K comparable, V any](m map[K]V, peak *int, sizeMin int) map[K]V {
	*peak = max(*peak, len(m)+1) // there was one more before the delete
	if *peak < sizeMin || len(m) > *peak/4 {
		return m
	}
	*peak = len(m)
	return copyMap(m)
}

func copyMap[K comparable, V any](m map[K]V) map[K]V {
	smaller := make(map[K]V, len(m))
	maps.Copy(smaller, m)
	return smaller
}

func shrinkSlice[T any](s []T, sizeMin int) []T {
	if cap(s) < sizeMin || len(s) > cap(s)/4 {
		return s
	}
	return append(make([]T, 0, len(s)), s...)
}
