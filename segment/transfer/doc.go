// Package transfer implements the worker jobs that fill a replica by copying another one. They read
// pieces from the source's segments and write them to a directory alongside the receiver's log.
//
// A copy is a sequence of pieces that contain committed entries, as compaction left them. The last
// piece also has the derived state after its entries. The source keeps no state between pieces.
package transfer
