package posix

// ResolveRooted forces the fallback path resolution that is used when the kernel lacks the system
// call or a sandbox blocks it.
func (f *Dir) ResolveRooted() {
	_ = f.resolver.close()
	f.resolver = rootResolver{f.root}
}
