//! A K3s binary, and the record of Go's build info in it. The parser's own file, as in `sums.rs`.
#![no_main]

#[path = "../../edge/releases/src/build_info.rs"]
mod build_info;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let of_record = build_info::modules(bytes).and_then(|text| build_info::components(&text));
    for components in of_record.into_iter().chain(build_info::read(|| Some(std::io::Cursor::new(bytes)))) {
        assert!(components.etcd.is_none_or(|version| version.split('.').count() == 3));
    }
});
