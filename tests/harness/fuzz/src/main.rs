//! Runs the fuzzer that the variable `FUZZER` names under libFuzzer. scripts/fuzz.sh builds and starts this program.

#![no_main]

use std::io::Write as _;
use std::sync::LazyLock;
use std::{env, fs, io};

use fuzz::Fuzzer;

static FUZZER: LazyLock<Fuzzer> = LazyLock::new(|| {
    env::var("FUZZER").ok().and_then(|name| Fuzzer::named(&name)).expect("scripts/fuzz.sh names a fuzzer")
});

/// libFuzzer takes seeds and words only from files, which it reads after this call.
fn write_corpus_and_dictionary() -> io::Result<()> {
    fs::create_dir_all("corpus")?;
    for (number, seed) in (FUZZER.seeds)().iter().enumerate() {
        fs::write(format!("corpus/seed-{number}"), seed)?;
    }
    let mut dictionary = fs::File::create("dictionary")?;
    FUZZER.words.iter().try_for_each(|word| {
        let escaped: Vec<_> = word.iter().map(|byte| format!("\\x{byte:02x}")).collect();
        writeln!(dictionary, "\"{}\"", escaped.concat())
    })
}

libfuzzer_sys::fuzz_target!(
    init: write_corpus_and_dictionary().expect("the working directory is writable"),
    |input: &[u8]| { FUZZER.check(input); }
);
