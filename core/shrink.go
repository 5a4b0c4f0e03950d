package core

// shrinkMin is the size below which a map or slice is not worth shrinking.
const shrinkMin = 1024

// ShrinkMap returns a smaller copy of m if m is far below its peak size, because Go maps never
// release memory. Call it after each delete, with a peak variable dedicated to this map. The cost
// of copying is amortized over the deletes since the last copy.
func ShrinkMap[K comparable, V any](m map[K]V, peak *int) map[K]V {
	*peak = max(*peak, len(m)+1) // there was one more before the delete
	if *peak < shrinkMin || len(m) > *peak/4 {
		return m
	}
	smaller := make(map[K]V, len(m))
	for k, v := range m {
		smaller[k] = v
	}
	*peak = len(m)
	return smaller
}

// ShrinkSlice does the same for a slice.
func ShrinkSlice[T any](s []T) []T {
	if cap(s) < shrinkMin || len(s) > cap(s)/4 {
		return s
	}
	return append(make([]T, 0, len(s)), s...)
}
