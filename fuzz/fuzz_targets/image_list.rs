//! `k3s-images.txt` of a mirror that may lie. The parser's own file, as in `sums.rs`.
#![no_main]

#[path = "../../edge/releases/src/image_list.rs"]
mod image_list;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    for image in image_list::parse(text).unwrap_or_default() {
        assert!(text.contains(&image) && !image.starts_with('-') && !image.contains(char::is_whitespace), "{image}");
    }
});
