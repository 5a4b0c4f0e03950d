package core

import "testing"

func TestDecoderAcceptsOnlyTheExactLength(t *testing.T) {
	input := []byte{0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 2, 0, 3, 4, 5}
	for n := range len(input) + 1 {
		d := Decoder{Rest: input[:n]}
		got := [...]uint64{d.U64(), uint64(d.U32()), uint64(d.U16()), uint64(d.U8())}
		var want [4]uint64
		for i, end := range []int{8, 12, 14, 15} {
			if n >= end {
				want[i] = uint64(i + 1)
			}
		}
		if got != want || d.Failed != (n < 15) || d.Finished() != (n == 15) {
			t.Errorf("%d bytes: got %v and %+v, want %v", n, got, d, want)
		}
	}
}
