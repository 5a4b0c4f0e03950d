package pulsemq

import (
	"fmt"
	"time"
)

// Each check returns nil if its option is valid, so errors.Join can combine the results.

func invalidIf(invalid bool, format string, args ...any) error {
	if !invalid {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func checkRange[T int | time.Duration](option string, value, low, high T) error {
	return invalidIf(value < low || value > high, "%s is %v; it must be between %v and %v", option, value, low, high)
}

func checkMin(option string, d, low time.Duration) error {
	return invalidIf(d < low, "%s is %v; it must be at least %v", option, d, low)
}

func checkBackoff(option string, low, high time.Duration) error {
	return invalidIf(low < time.Millisecond || high < low,
		"%s is (%v, %v); min must be at least 1ms, and max must not be less than min", option, low, high)
}
