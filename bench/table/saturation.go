package table

import (
	"fmt"
	"math"
)

// rateSearch configures the search for the saturation point.
type rateSearch struct {
	From float64 // the first rate
	// Precision is the largest relative gap between the result and a failing rate: 0.05 is 5%.
	Precision float64
	StepsMax  int // maximum number of rates to try
}

// The search gives up if even fromShareMin of the first rate fails.
const fromShareMin = 1.0 / 1024

// Find doubles the rate until one fails, and then bisects between the last pass and the first
// failure. It returns the highest rate that passed, or 0.
//
// A failed rate is never retried, because the result should be a rate that the broker sustains
// reliably.
func (s rateSearch) Find(try func(rate float64) (good bool, err error)) (float64, error) {
	if s.From <= 0 || s.Precision <= 0 || s.StepsMax < 1 {
		return 0, fmt.Errorf("start rate %v, precision %v and step limit %d must all be positive",
			s.From, s.Precision, s.StepsMax)
	}
	low, high := 0.0, math.Inf(1)
	rate := s.From
	for range s.StepsMax {
		good, err := try(rate)
		if err != nil {
			return low, err
		}
		if good {
			low = rate
		} else {
			high = rate
		}
		switch {
		case math.IsInf(high, 1):
			rate = low * 2
		case low == 0:
			if rate = high / 2; rate < s.From*fromShareMin {
				return 0, nil
			}
		case high/low <= 1+s.Precision:
			return low, nil
		default:
			rate = math.Sqrt(low * high)
		}
	}
	return low, nil
}

// confirmRate verifies a rate that short runs have found. It lowers the rate by a fixed fraction until
// a full-length run passes, and returns that rate, or 0 if no attempt passes.
func confirmRate(rate, share float64, triesMax int,
	try func(rate float64) (good bool, err error)) (float64, error) {
	if rate <= 0 || share <= 0 || triesMax < 1 {
		return 0, fmt.Errorf("the attempt limit (%d), rate (%v) and step (%v) must all be positive", triesMax,
			rate,
			share)
	}
	for range triesMax {
		good, err := try(rate)
		if good || err != nil {
			return rate, err
		}
		rate /= 1 + share
	}
	return 0, nil
}
