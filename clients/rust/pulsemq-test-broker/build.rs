//! Joins the parts of the broker's binary, which is too large for one crate.

use std::fs::{File, OpenOptions};
use std::path::PathBuf;
use std::{env, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    // Each of this platform's crates reports its part in a variable. Their names sort in order.
    let mut parts: Vec<_> = env::vars_os()
        .filter(|(name, _)| name.to_string_lossy().starts_with("DEP_PULSEMQ_TEST_BROKER_"))
        .collect();
    if parts.is_empty() {
        return Ok(());
    }
    parts.sort();
    let path = PathBuf::from(env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR")).join("pulsemq");
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o755);
    let mut binary = options.write(true).create(true).truncate(true).open(&path)?;
    for (_, part) in parts {
        io::copy(&mut File::open(part)?, &mut binary)?;
    }
    println!("cargo::rustc-env=PACKAGED_PULSEMQ={}", path.display());
    Ok(())
}
