// Package words formats numbers in a short, human-readable form.
package words

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Count formats a number, for example 7, 0.4, 1,295, 339 k or 1.2 M.
func Count(n float64) string {
	switch {
	case n >= 999_500:
		return short(n/1e6) + " M"
	case n >= 9_999.5:
		return short(n/1e3) + " k"
	case n >= 999.5:
		whole := int(math.Round(n))
		return fmt.Sprintf("%d,%03d", whole/1000, whole%1000)
	}
	return short(n)
}

// Bytes formats a size, for example 512 B or 1.5 GiB.
func Bytes(n float64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	for ; n >= 1024 && len(units) > 1; units = units[1:] {
		n /= 1024
	}
	return short(n) + " " + units[0]
}

// Seconds formats a duration, for example 250 µs, 2.9 ms, 45 s, 17 min, 5 h or 3 d.
func Seconds(s float64) string {
	switch {
	case s == 0:
		return "0 s"
	case s < 1e-3:
		return short(s*1e6) + " µs"
	case s < 1:
		return short(s*1e3) + " ms"
	case s < 120:
		return short(s) + " s"
	case s < 2*3600:
		return short(s/60) + " min"
	case s < 48*3600:
		return short(s/3600) + " h"
	}
	return short(s/86400) + " d"
}

// short formats a number below ten with one decimal place, unless that digit is 0.
func short(n float64) string {
	if math.Abs(n) >= 10 {
		return strconv.FormatFloat(n, 'f', 0, 64)
	}
	return strings.TrimSuffix(strconv.FormatFloat(n, 'f', 1, 64), ".0")
}

// Counted formats a count with its noun, for example "1 replica" or "3 replicas".
func Counted[N ~int | ~int64 | ~uint16 | ~uint32 | ~uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Percent formats a fraction as a whole percentage, such as "81%".
func Percent(fraction float64) string { return fmt.Sprintf("%.0f%%", 100*fraction) }
