//! The warnings that a test has caused.

use std::cell::RefCell;

thread_local!(static LINES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) });

/// Collects each test's warnings. A test runs all of its tasks on one thread.
struct Log;

impl log::Log for Log {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        LINES.with_borrow_mut(|lines| lines.push(record.args().to_string()));
    }

    fn flush(&self) {}
}

/// Starts collecting warnings.
pub fn start() {
    _ = log::set_logger(&Log); // another test may have set it
    log::set_max_level(log::LevelFilter::Warn);
}

/// Removes and returns the warnings so far.
pub fn take() -> Vec<String> {
    LINES.take()
}

/// Returns how many warnings contain a text.
pub fn count(text: &str) -> usize {
    LINES.with_borrow(|lines| lines.iter().filter(|line| line.contains(text)).count())
}
