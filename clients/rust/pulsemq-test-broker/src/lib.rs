//! The PulseMQ broker binary. To use it, enable the `testing` feature of the `pulsemq` crate.

use std::path::Path;

/// Returns the broker's executable, which is in Cargo's target directory.
///
/// It returns `None` on an unsupported platform, if the target directory is gone, or if this crate
/// comes from a clone of the repository instead of a release.
pub fn path() -> Option<&'static Path> {
    option_env!("PACKAGED_PULSEMQ").map(Path::new).filter(|path| path.exists())
}
