package proto

import "hash/crc32"

// All checksums are CRC32C (Castagnoli). CPUs compute it in hardware, and two checksums can be
// combined without rereading the data. That is how a batch gets a new checksum after a header
// change, and how storage derives a frame's checksum from those of its batches.

// crcPolynomial is the Castagnoli polynomial in bit-reversed form.
const crcPolynomial = crc32.Castagnoli

var crcTable = crc32.MakeTable(crcPolynomial)

// crcShifts[k][n] is x^(8*n*16^k) modulo the polynomial: the factor that moves a checksum over
// n*16^k bytes. A length of 32 bits has eight digits of four bits, so a shift is at most eight
// multiplications.
var crcShifts = func() (t [8][16]uint32) {
	base := uint32(1) << 23 // x^8
	for k := range t {
		t[k][0] = 1 << 31 // x^0
		for n := 1; n < 16; n++ {
			t[k][n] = crcMultiply(t[k][n-1], base)
		}
		base = crcMultiply(t[k][15], base)
	}
	return t
}()

// crcMultiply multiplies two polynomials modulo the CRC's. The top bit of a register is x^0.
func crcMultiply(a, b uint32) uint32 {
	var product uint32
	for ; a != 0; a <<= 1 {
		product ^= b & -(a >> 31)
		b = b>>1 ^ crcPolynomial&-(b&1)
	}
	return product
}

// crcShift advances a checksum over n more bytes, excluding those bytes' own contribution.
func crcShift(crc uint32, n int) uint32 {
	for k := 0; n > 0; k, n = k+1, n>>4 {
		if digit := n & 15; digit != 0 {
			crc = crcMultiply(crcShifts[k][digit], crc)
		}
	}
	return crc
}

// CRC returns the CRC32C of b.
func CRC(b []byte) uint32 { return crc32.Checksum(b, crcTable) }

// CRCUpdate extends a checksum with the bytes of b.
func CRCUpdate(crc uint32, b []byte) uint32 { return crc32.Update(crc, crcTable, b) }

// CRCCombine returns the checksum of two concatenated byte sequences, given the checksum of each.
// secondBytes is the length of the second and must be below 2^32.
func CRCCombine(first, second uint32, secondBytes int) uint32 {
	return crcShift(first, secondBytes) ^ second
}
