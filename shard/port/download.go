package port

import "github.com/pulsemq/pulsemq/proto"

// Download is the error of a read whose records are only in the bucket, and not in the shard's cache.
// The reader releases its memory, waits for the download, and then reads again.
type Download struct {
	// Failure is set if the bucket has responded, but cannot provide the records until an operator
	// steps in. A reader that waits anyway is woken when it is time to try again.
	Failure *proto.Error
	// Ended is set once there is nothing left to wait for.
	Ended bool

	first, last *DownloadWait
	waiting     int
}

// DownloadWait is embedded in a reader that waits for downloads.
//
// Invariant: it is in the list of its download, or download is nil.
type DownloadWait struct {
	download       *Download
	previous, next *DownloadWait
	owner          DownloadOwner
}

// DownloadOwner is called after each attempt at a download, whatever its outcome. The wait has ended
// by then.
type DownloadOwner interface{ Downloaded() }

// DownloadOf returns the download that a read's error stands for, or nil.
func DownloadOf(err error) *Download {
	d, _ := err.(*Download)
	return d
}

// PendingDownload is like DownloadOf, but returns nil if the download has failed.
func PendingDownload(err error) *Download {
	if d := DownloadOf(err); d != nil && d.Failure == nil {
		return d
	}
	return nil
}

func (d *Download) Error() string {
	if d.Failure != nil {
		return d.Failure.Text
	}
	return "the records are being downloaded from tiered storage"
}

// Waiting returns the number of readers that wait.
func (d *Download) Waiting() int { return d.waiting }

// Wake calls the waiting readers, oldest first. They may wait again.
func (d *Download) Wake() {
	for n := d.waiting; n > 0 && d.first != nil; n-- {
		w := d.first
		w.Cancel()
		w.owner.Downloaded()
	}
}

// Await starts waiting for a download that has not ended. It replaces an earlier wait.
func (w *DownloadWait) Await(d *Download, owner DownloadOwner) {
	w.Cancel()
	w.download, w.previous, w.owner = d, d.last, owner
	if d.last == nil {
		d.first = w
	} else {
		d.last.next = w
	}
	d.last = w
	d.waiting++
}

// Waiting reports whether the reader waits for a download.
func (w *DownloadWait) Waiting() bool { return w.download != nil }

// Cancel ends the wait, if there is one, without calling its owner.
func (w *DownloadWait) Cancel() {
	d := w.download
	if d == nil {
		return
	}
	if w.previous == nil {
		d.first = w.next
	} else {
		w.previous.next = w.next
	}
	if w.next == nil {
		d.last = w.previous
	} else {
		w.next.previous = w.previous
	}
	d.waiting--
	w.download, w.previous, w.next = nil, nil, nil
}
