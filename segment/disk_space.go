package segment

// DiskSpace returns the size and free space of the disk, and the reserve that copies of replicas should
// leave free. It may block, so only a worker may call it.
func (s *Store) DiskSpace() (size, free, reserve int64, err error) {
	size, free, err = s.ports.FS.Space()
	return size, free, min(offloadWatermarks*s.options.FreeBytesHigh, size/10), err
}
