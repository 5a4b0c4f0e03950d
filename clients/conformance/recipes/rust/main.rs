//! Runs the program that APP_PROGRAM names, with the SDK's warnings on standard error.
#![allow(dead_code, unused_imports)] // the runner removes the demo's setup from each code block

use std::process::{ExitCode, Termination};

mod sink;

macro_rules! programs {
    ($($name:ident,)*) => {
        $(mod $name;)*

        fn run(name: &str) -> ExitCode {
            match name {
                $(stringify!($name) => $name::main().report(),)*
                _ => panic!("there is no program {name}"),
            }
        }
    };
}
include!("programs.rs");

struct Warnings;

impl log::Log for Warnings {
    fn enabled(&self, _: &log::Metadata) -> bool {
        true
    }

    fn log(&self, record: &log::Record) {
        eprintln!("{}: {}", record.level(), record.args());
    }

    fn flush(&self) {}
}

fn main() -> ExitCode {
    log::set_logger(&Warnings).expect("no other logger is set");
    log::set_max_level(log::LevelFilter::Warn);
    run(&sink::setting("APP_PROGRAM"))
}
