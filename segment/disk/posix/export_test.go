package posix

// ResolveRooted makes a folder resolve names as it does where the kernel has no call
// for it, or a sandbox refuses it.
func (f *Dir) ResolveRooted() {
	_ = f.resolver.close()
	f.resolver = rootResolver{f.root}
}
